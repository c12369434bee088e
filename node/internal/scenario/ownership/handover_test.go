//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node that shuts down hands its shards over. The next write succeeds within 300 ms, and the
// node's old locks are free at once.
func TestNode_Shutdown(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for range harness.UnderRace(6, 2) {
			time.Sleep(20 * time.Second) // until nothing moves any more
			owner := c.AwaitOwner(1)
			s := c.Node((owner + 1) % 3).ShardAt(1)
			harness.MustLock(t, c.Node(owner).ShardAt(1), "l")
			harness.MustPut(t, s, "k", "v")
			time.Sleep(c.Node(owner).DrainTimeout()) // Shutdown would wait for a newer lock.
			began := time.Now()
			var wg sync.WaitGroup
			wg.Go(func() { c.Shutdown(owner) }) // stops when the node is shut down
			c.Await("the end of the ownership", func() bool { return c.Owner(1) != owner })
			harness.MustPut(t, s, "k", "w")
			if took := time.Since(began); took > 300*time.Millisecond {
				t.Errorf("write after a shutdown of node %d: took %v, want at most 300ms", owner, took)
			}
			l := harness.MustLock(t, s, "l")
			if took := time.Since(began); took > 600*time.Millisecond {
				t.Errorf("lock of the node that was shut down: took %v, want at most 600ms", took)
			}
			if err := l.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
			wg.Wait()
			c.Restart(owner)
			c.AwaitReady()
		}
	})
}

// A node that restarts during the same boot of its machine ends its previous sessions at once.
// After a reboot, they expire instead.
func TestNode_Restart(t *testing.T) {
	for _, reboot := range []bool{false, true} {
		t.Run(map[bool]string{false: "SameBoot", true: "OtherBoot"}[reboot], func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(20 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
				owner := c.AwaitOwner(1)
				i := (owner + 1) % 3 // maybe the owner of the system shard
				l := harness.MustLock(t, c.Node(i).ShardAt(1), "l")
				c.Kill(i)
				if reboot {
					c.Reboot(i)
				}
				began := time.Now()
				c.Restart(i)
				open := time.Since(began)
				next := harness.MustLock(t, c.Node(owner).ShardAt(1), "l")
				took := time.Since(began)
				if !reboot && took > open+time.Second {
					t.Errorf("lock of the former incarnation: free after %v, of which the start took %v, want it at once", took, open)
				}
				if reboot && took < 10*time.Second {
					t.Errorf("lock of the former incarnation: free after %v, before its session ran out", took)
				}
				if next.Token() <= l.Token() {
					t.Errorf("token: got %d after %d", next.Token(), l.Token())
				}
			})
		})
	}
}

// A node without replicas can use every shard, and keeps its locks across a change of owner.
func TestNode_NoReplicas(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2, Config: harness.SessionTTL(8 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		var locks []*node.Lock
		for s := range c.Node(i).Shards() {
			harness.MustPut(t, s, "k", "v")
			if r, err := c.Node(0).ShardAt(s.ID()).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
				t.Errorf("shard %d: got %q, %v, want v", s.ID(), r.Value, err)
			}
			if _, ok := s.Owned(); ok {
				t.Errorf("shard %d: owned by a node without replicas", s.ID())
			}
			l := harness.MustLock(t, s, "l")
			c.Track(fmt.Sprint("l in shard ", s.ID()), l)
			locks = append(locks, l)
			if _, err := s.Delete(t.Context(), "k"); err != nil {
				t.Errorf("delete: %v", err)
			}
			_, err := s.Get(t.Context(), "k")
			harness.WantErr(t, "get of a deleted key", err, node.ErrNotFound)
		}
		if len(locks) != 2 {
			t.Fatalf("the node sees %d shards, want 2", len(locks))
		}
		c.Kill(c.AwaitOwner(1))
		time.Sleep(20 * time.Second)
		for k, l := range locks {
			if err := l.Unlock(t.Context()); err != nil {
				t.Errorf("unlock in shard %d after the owner was killed: %v", k+1, err)
			}
		}
	})
}

// A node that is partitioned only from the owner relays through a third node: it writes, reads,
// locks and keeps its session.
func TestNode_Relay(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		owner := c.AwaitOwner(1)
		s := c.Node(i).ShardAt(1)
		l := harness.MustLock(t, s, "before")
		c.Drop(i, owner)
		for k := range 5 {
			began := time.Now()
			harness.MustPut(t, s, "k", "v")
			if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
				t.Errorf("get: got %q, %v, want v", r.Value, err)
			}
			x := harness.MustLock(t, s, "l")
			if err := x.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
			if took := time.Since(began); took > 8*time.Second {
				t.Errorf("round %d took %v", k, took)
			}
			time.Sleep(4 * time.Second)
		}
		if err := l.Check(); err != nil {
			t.Errorf("lock from before the cut: %v", err)
		}
		if now := c.Owner(1); now != owner {
			t.Errorf("the shard moved to node %d: the test tests nothing", now)
		}
	})
}

// Unlock returns the documented results when it is called twice, concurrently, on a zero value or
// on a lost lock. Only one call returns nil.
func TestLock_Unlock(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node((owner + 1) % 3).ShardAt(1)
		l := harness.MustLock(t, s, "l")
		var wg sync.WaitGroup
		errs := make(chan error, 10)
		for range 10 {
			wg.Go(func() { errs <- l.Unlock(t.Context()) }) // stops when the lock is given back
		}
		wg.Wait()
		close(errs)
		done := 0
		for err := range errs {
			if err == nil {
				done++
			} else {
				harness.WantErr(t, "unlock beside others", err, node.ErrNotHeld)
			}
		}
		if done != 1 {
			t.Errorf("%d of 10 unlocks at once succeeded, want 1", done)
		}
		harness.WantErr(t, "unlock again", l.Unlock(t.Context()), node.ErrNotHeld)
		harness.WantErr(t, "check of a released lock", l.Check(), node.ErrNotHeld)
		if !harness.IsDone(l) {
			t.Error("done of a released lock is open")
		}

		var zero node.Lock
		harness.WantErr(t, "unlock of a zero value", zero.Unlock(t.Context()), node.ErrNotHeld)
		harness.WantErr(t, "check of a zero value", zero.Check(), node.ErrNotHeld)
		if !harness.IsDone(&zero) || zero.Token() != 0 {
			t.Errorf("zero value: token %d, want 0 and closed", zero.Token())
		}
		if ctx := zero.Context(t.Context()); !errors.Is(context.Cause(ctx), node.ErrNotHeld) {
			t.Errorf("context of a zero value: got cause %v, want ErrNotHeld", context.Cause(ctx))
		}
		var o node.Ownership
		harness.WantErr(t, "check of a zero ownership", o.Check(), node.ErrNotHeld)
		if o.Shard() != nil || o.Token() != 0 || !harness.IsDone(o) {
			t.Errorf("zero ownership: %v, %d, want nil, 0 and closed", o.Shard(), o.Token())
		}
		_, err := s.Guarded(&zero).Put(t.Context(), "k", nil, nil)
		harness.WantErr(t, "put guarded by a zero value", err, node.ErrInvalid)

		lost := harness.MustLock(t, s, "l")
		for _, k := range harness.Others(c, (owner+1)%3) {
			c.Drop((owner+1)%3, k)
		}
		<-lost.Done()
		time.Sleep(time.Second)
		harness.WantErr(t, "unlock of a lost lock", lost.Unlock(t.Context()), node.ErrLost)
	})
}

// A shard that returns right after a handover is owned as quickly as one that arrives for the first
// time.
func TestHandOver_ThereAndBack(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		a := c.AwaitOwner(1)
		b := (a + 1) % 3
		for range 5 {
			began := time.Now()
			harness.Inspect(c.Node(a)).HandOver(1, c.Node(b).ID())
			c.AwaitOwnedBy(1, b)
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("nobody owned the shard for %v, want at most 500ms", took)
			}
			a, b = b, a
		}
	})
}

// A shard that is written continuously is also handed over at the first attempt.
func TestHandOver_WhileWritten(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 3 {
			c.Delay(i, (i+1)%3, 3*time.Millisecond, 0)
		}
		a := c.AwaitOwner(1)
		for range 6 {
			b := (a + 1) % 3
			for range 5 {
				harness.MustPut(t, c.Node(a).ShardAt(1), "k", "v")
			}
			began := time.Now()
			harness.Inspect(c.Node(a)).HandOver(1, c.Node(b).ID())
			c.AwaitOwnedBy(1, b)
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("nobody owned the shard for %v, want at most 500ms", took)
			}
			a = b
		}
	})
}

// If Raft leadership moves to a node that is shutting down, the shard soon gets another owner,
// before that node is gone.
func TestShutdown_ShardComes(t *testing.T) {
	const busy = 9 * time.Second
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		leaves := c.AwaitOwner(1)
		id, started := c.Node(leaves).ID(), make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() { // stops after busy
			_, _ = c.Node(leaves).ShardAt(1).RunOnce(t.Context(), "job", nil, func(context.Context, *node.Run) ([]byte, error) {
				close(started)
				time.Sleep(busy)
				return nil, nil
			})
		})
		<-started
		began := time.Now()
		wg.Go(func() { c.Shutdown(leaves) }) // stops when the node is shut down
		time.Sleep(2 * time.Second)
		_ = harness.Inspect(c.Node(c.AwaitOwner(2))).Transfer(2, id)
		time.Sleep(harness.OwnerLease)
		harness.MustPut(t, c.Node((leaves+1)%3).ShardAt(2), "k", "v")
		if took := time.Since(began); took > busy-3*time.Second {
			t.Errorf("written %v after the node began to leave, want it long before it is gone", took)
		}
		wg.Wait()
	})
}
