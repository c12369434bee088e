//go:build integration

package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Changing a value after the call has returned does not change what is written, however late the
// write happens.
func TestShard_Put_KeepsNoValue(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		o := c.AwaitOwner(1)
		s := c.Node(o).ShardAt(1)
		harness.MustPut(t, s, "warm", "up")
		c.Isolate(o)
		first := make(chan error, 1)
		go func() {
			_, err := s.Put(harness.Within(t, 30*time.Second), "a", []byte("first"), nil)
			first <- err
		}()
		time.Sleep(20 * time.Millisecond)
		value := bytes.Repeat([]byte("A"), 8)
		if _, err := s.Put(harness.Within(t, 50*time.Millisecond), "b", value, nil); !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown) {
			t.Errorf("put behind one in flight: got %v, want not done or unknown", err)
		}
		copy(value, "BBBBBBBB") // the caller uses its buffer again
		c.Heal()
		if err := <-first; err != nil {
			t.Errorf("put in flight: %v", err)
		}
		time.Sleep(3 * time.Second)
		r, err := s.Get(harness.Within(t, 10*time.Second), "b")
		if err == nil && string(r.Value) != "AAAAAAAA" || err != nil && !errors.Is(err, node.ErrNotFound) {
			t.Errorf("read: got %q, %v, want what was put or nothing", r.Value, err)
		}
	})
}

// A failed Lock with a session of its own leaves nothing behind, even on a node that is not the
// owner. The next caller gets the lock at once.
func TestShard_Lock_OwnSessionLeavesNothing(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		l := harness.MustLock(t, s, "x")
		if _, err := s.Lock(harness.Within(t, time.Second), "x", &node.LockOptions{TTL: time.Hour}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("lock behind a holder: got %v, want the end of its ctx", err)
		}
		if _, err := s.TryLock(harness.Within(t, time.Second), "x", &node.LockOptions{TTL: time.Hour}); !errors.Is(err, node.ErrHeld) {
			t.Errorf("try lock: got %v, want ErrHeld", err)
		}
		time.Sleep(time.Second)
		if err := l.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		again, err := s.TryLock(harness.Within(t, time.Second), "x", nil)
		if err != nil {
			t.Fatalf("nobody holds the lock: %v", err)
		}
		if err := again.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A lock can be released with its own context, which the release cancels.
func TestLock_Unlock_UnderItsOwnContext(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		l := harness.MustLock(t, s, "x")
		if err := l.Unlock(l.Context(t.Context())); err != nil {
			t.Errorf("unlock: %v", err)
		}
		if _, err := s.TryLock(harness.Within(t, time.Second), "x", nil); err != nil {
			t.Errorf("after the unlock: %v", err)
		}
		x, err := s.Session(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := x.Close(x.Context(t.Context())); err != nil {
			t.Errorf("close: %v", err)
		}
	})
}

// Lock calls that time out leak no context.
func TestShard_Lock_TimeoutsLeakNothing(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		o := c.AwaitOwner(1)
		s := c.Node(o).ShardAt(1)
		harness.MustLock(t, s, "x")
		before := harness.Inspect(c.Node(o)).SessionContexts(1)
		for range 50 {
			if _, err := s.Lock(harness.Within(t, 50*time.Millisecond), "x", nil); err == nil {
				t.Fatal("a held lock was granted")
			}
		}
		time.Sleep(10 * time.Second)
		if after := harness.Inspect(c.Node(o)).SessionContexts(1); after > before {
			t.Errorf("contexts at the session: got %d, want %d as before", after, before)
		}
	})
}

// A preferred node that cannot take over a shard because its disk is stalled causes no repeated
// outages.
func TestBalancer_StalledPreferredNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(20 * time.Second) // every shard is where it is preferred
		preferred := c.AwaitOwner(1)
		c.MayFail(preferred)
		c.Disk(preferred).Stall()
		s := c.Node(harness.Others(c, preferred)[0]).ShardAt(1)
		harness.MustPut(t, s, "k", "takes the shard over")
		for i := range harness.UnderRace(600, 200) {
			at := time.Now()
			harness.MustPut(t, s, "k", fmt.Sprint(i))
			if took := time.Since(at); took > time.Second {
				t.Errorf("put %d took %v", i, took)
			}
			time.Sleep(100 * time.Millisecond)
		}
		c.Disk(preferred).Resume()
	})
}

// A dead node's lock is freed after the same delay each time. Delays do not accumulate at the
// owner.
func TestSession_ExpiryDoesNotDrift(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(2 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		caller := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		time.Sleep(15 * time.Second)
		for i := range 3 {
			for k := range i {
				c.Delay(i, k, 120*time.Millisecond, 0)
			}
		}
		time.Sleep(5 * time.Second)
		for round := range harness.UnderRace(10, 4) {
			harness.MustLock(t, c.Node(caller).ShardAt(1), "x")
			o := c.AwaitOwner(1)
			c.Kill(caller)
			at := time.Now()
			next := harness.MustLock(t, c.Node(o).ShardAt(1), "x")
			if took := time.Since(at); took > 4*time.Second {
				t.Errorf("round %d: lock of a dead node free after %v, TTL 2s", round, took)
			}
			if err := next.Unlock(t.Context()); err != nil {
				t.Errorf("unlock: %v", err)
			}
			c.Restart(caller)
			time.Sleep(2 * time.Second)
		}
	})
}

// A wait ended by the caller or by LockOptions.Wait is no sign of an unreachable owner. The next
// call is not relayed.
func TestShard_Lock_EndedWaitCausesNoDetour(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		for _, i := range []int{owner, harness.Others(c, owner)[0]} {
			s, third := c.Node(i).ShardAt(1), c.Node(harness.Others(c, owner, i)[0])
			l := harness.MustLock(t, s, "x")
			for what, wait := range map[string]func() error{
				"a cancelled ctx": func() error {
					ctx, cancel := context.WithCancel(t.Context())
					time.AfterFunc(time.Second, cancel)
					_, err := s.Lock(ctx, "x", nil)
					return err
				},
				"a deadline": func() error { _, err := s.Lock(harness.Within(t, time.Second), "x", nil); return err },
				"Wait":       func() error { _, err := s.Lock(t.Context(), "x", &node.LockOptions{Wait: time.Second}); return err },
			} {
				if err := wait(); err == nil {
					t.Fatalf("%s: a held lock was granted", what)
				}
				before := third.Stats().RequestsServed
				for range 50 {
					harness.MustPut(t, s, "k", what)
				}
				if detours := third.Stats().RequestsServed - before; detours > 10 { // renewals and the like are not counted out
					t.Errorf("node %d (owner: %v) after %s: 50 puts caused %d requests at a node that does not own the shard", i, i == owner, what, detours)
				}
			}
			if err := l.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

// A write whose context has ended causes no relaying. On the owner itself nothing does: neither a
// context that ends midway nor a write that takes longer than one attempt.
func TestShard_Put_EndedCtxCausesNoDetour(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		var takes atomic.Int64 // the next write
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			if harness.WritesTo(e, "k") {
				time.Sleep(time.Duration(takes.Swap(0)))
			}
			return next()
		})
		for _, i := range []int{owner, harness.Others(h.Cluster, owner)[0]} {
			s := h.Node(i).ShardAt(1)
			served := func() (n uint64) {
				for _, k := range harness.Others(h.Cluster, owner, i) {
					n += h.Node(k).Stats().RequestsServed
				}
				return n
			}
			noDetour := func(after string) {
				t.Helper()
				before := served()
				for range 50 {
					harness.MustPut(t, s, "k", after)
				}
				if detours := served() - before; detours > 10 { // renewals and the like are not counted out
					t.Errorf("node %d (owner: %v) after %s: 50 puts caused %d requests at nodes that do not own the shard", i, i == owner, after, detours)
				}
			}
			harness.MustPut(t, s, "k", "first")
			if i == owner {
				takes.Store(int64(1600 * time.Millisecond))
				harness.MustPut(t, s, "k", "slow")
				noDetour("a put that took long")
				_, err := s.Put(harness.Within(t, time.Microsecond), "k", nil, nil)
				harness.WantErr(t, "a put whose ctx ends at once", err, context.DeadlineExceeded)
				noDetour("a put whose ctx ended at once")
			}
			_, err := s.Put(harness.Within(t, 0), "k", nil, nil)
			harness.WantErr(t, "a put whose ctx has ended", err, node.ErrNoQuorum)
			harness.WantErr(t, "a put whose ctx has ended", err, context.DeadlineExceeded)
			noDetour("a put whose ctx had ended")
		}
	})
}

// A node without replicas reaches the owner through a third node when the owner and the first relay
// are silent, even if attempts are long.
func TestNode_Relay_TwoAreSilent(t *testing.T) {
	slow := func(_ int, c *node.Config) { c.ElectionTimeout = 2 * time.Second }
	harness.Run(t, 5, &nodetest.Options{Replicas: 5, Config: slow}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		s := c.Node(i).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		owner := c.AwaitOwner(1)
		silent := []int{owner}
		for _, id := range harness.ReplicasOf(c, i, 1) {
			for k := range 5 {
				if c.Node(k).ID() == id && k != owner && len(silent) == 1 {
					silent = append(silent, k)
				}
			}
		}
		for _, k := range silent {
			c.Drop(i, k)
		}
		if _, err := s.Put(harness.Within(t, 30*time.Second), "k", []byte("w"), nil); err != nil {
			t.Errorf("put while %v are silent: %v", silent, err)
		}
		if c.Owner(1) != owner {
			t.Error("the shard moved: the test tests nothing")
		}
	})
}

// A shard whose owner does not run Own moves to a node that does, whichever other node is
// partitioned from the owner, including the preferred one.
func TestBalancer_PreferredNodeIsCutOff(t *testing.T) {
	for k := range 2 {
		t.Run(fmt.Sprint(k), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				idle := c.AwaitOwner(1)
				rest := harness.Others(c, idle)
				c.Drop(idle, rest[k])
				p := harness.NewOwnCounter()
				defer p.Own(t, c, rest[0], 0)()
				defer p.Own(t, c, rest[1], 0)()
				time.Sleep(5 * time.Second)
				if i := c.Owner(1); i >= 0 && i != idle {
					_ = harness.Inspect(c.Node(i)).Transfer(1, c.Node(idle).ID())
				}
				time.Sleep(40 * time.Second)
				if i := c.Owner(1); i == idle {
					t.Errorf("node %d, where no Own runs, still owns the shard while it is cut off from node %d", idle, rest[k])
				}
				c.Heal()
			})
		})
	}
}

// A session with a long TTL is renewed through a relay when its node is partitioned only from the
// owner.
func TestSession_RenewedThroughAnother(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		x, err := c.Node(i).ShardAt(1).Session(t.Context(), 80*time.Second) // it is renewed every 4 s, longer than a node that did not answer is passed over
		if err != nil {
			t.Fatal(err)
		}
		owner := c.AwaitOwner(1)
		c.Drop(i, owner)
		time.Sleep(150 * time.Second)
		if err := x.Check(); err != nil {
			t.Errorf("after almost two TTLs: %v", err)
		}
		if c.Owner(1) != owner {
			t.Error("the shard moved: the test tests nothing")
		}
	})
}

// Callers that write again right after each reply share log entries. The first caller does not get
// an entry of its own that the others must wait for.
func TestShard_Put_SharesEntries(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		const callers, each = 20, 50
		owner := c.AwaitOwner(1)
		for _, i := range []int{1, 2} {
			c.Delay(owner, (owner+i)%3, time.Millisecond, 0)
		}
		s := c.Node(owner).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		before := c.Node(owner).Stats().Proposals
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() { // stops after its writes
				for range each {
					time.Sleep(time.Duration(i) * time.Microsecond) // none is answered at the same time as another
					harness.MustPut(t, s, fmt.Sprint(i), "v")
				}
			})
		}
		wg.Wait()
		if n := c.Node(owner).Stats().Proposals - before; n > each*5/4 {
			t.Errorf("%d writes of %d callers took %d entries, want about %d", callers*each, callers, n, each)
		}
	})
}
