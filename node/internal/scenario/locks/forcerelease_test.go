//go:build integration

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// On every node, a holder learns of a revocation request or a forced release within a round trip. A
// forced release frees the lock and fences the former holder's guarded writes.
func TestShard_ForceRelease(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		for i := range 3 {
			s, other := c.Node(i).ShardAt(1), c.Node((i+1)%3).ShardAt(1)
			name := fmt.Sprint("x", i)
			l := harness.MustLock(t, s, name)
			time.Sleep(time.Second)
			if err := other.RequestRevoke(ctx, name); err != nil {
				t.Fatalf("request revoke: %v", err)
			}
			time.Sleep(20 * time.Millisecond)
			select {
			case <-l.Revoked():
			default:
				t.Errorf("node %d: the holder did not hear of the request", i)
			}
			if err := l.Check(); err != nil {
				t.Errorf("a request took the lock: %v", err)
			}
			var infos []node.LockInfo
			for info, err := range other.Locks(ctx, name) {
				if err != nil {
					t.Fatalf("list: %v", err)
				}
				infos = append(infos, info)
			}
			if len(infos) != 1 || len(infos[0].Holders) != 1 || infos[0].Holders[0].Token != l.Token() || infos[0].Holders[0].Member.ID != c.Node(i).ID() || infos[0].Holders[0].Age < time.Second {
				t.Errorf("list: got %+v, want the one holder", infos)
			}
			if err := other.ForceRelease(ctx, name, l.Token()); err != nil {
				t.Fatalf("force release: %v", err)
			}
			time.Sleep(20 * time.Millisecond)
			if err := l.Check(); !errors.Is(err, node.ErrLost) || !harness.IsDone(l) {
				t.Errorf("node %d after a forced release: check %v, done %v", i, err, harness.IsDone(l))
			}
			if _, err := s.Guarded(l).Put(ctx, "k", nil, nil); !errors.Is(err, node.ErrFenced) {
				t.Errorf("guarded put: got %v, want ErrFenced", err)
			}
			next, err := other.TryLock(ctx, name, nil)
			if err != nil || next.Token() <= l.Token() {
				t.Fatalf("the next: token %d after %d, %v", next.Token(), l.Token(), err)
			}
			if err := other.ForceRelease(ctx, name, l.Token()); !errors.Is(err, node.ErrNotHeld) {
				t.Errorf("forced release by an old token: got %v, want ErrNotHeld", err)
			}
			if err := next.Unlock(ctx); err != nil {
				t.Errorf("unlock: %v", err)
			}
		}
	})
}

// The notice of a forced release is not lost if the owner changes before the holder's next poll.
func TestShard_ForceRelease_OverFailover(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		l, err := c.Node(i).ShardAt(1).Lock(t.Context(), "x", &node.LockOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		c.Drop(owner, i) // the holder cannot be told
		if err := c.Node(harness.Others(c, owner, i)[0]).ShardAt(1).ForceRelease(harness.Within(t, 10*time.Second), "x", l.Token()); err != nil {
			t.Fatalf("force release: %v", err)
		}
		c.Kill(owner)
		c.Heal()
		time.Sleep(10 * time.Second)
		if err := l.Check(); !errors.Is(err, node.ErrLost) {
			t.Errorf("check after the failover: got %v, want ErrLost", err)
		}
	})
}

// Callers on the owner get copies of other holders' values. Changing a copy affects nobody else.
func TestShard_Locks_ValuesAreTheCallers(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(c.AwaitOwner(1)).ShardAt(1)
		first := harness.MustLock(t, s, "l")
		got := make(chan error, 1)
		go func() { // stops when it has the lock
			_, err := s.Lock(harness.Within(t, 30*time.Second), "l", &node.LockOptions{Value: []byte("abc")})
			got <- err
		}()
		time.Sleep(time.Second)
		for l, err := range s.Locks(t.Context(), "l") {
			if err != nil || len(l.Waiters) != 1 {
				t.Fatalf("got %+v, %v, want one waiter", l, err)
			}
			copy(l.Waiters[0].Value, "XYZ")
		}
		if err := first.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-got; err != nil {
			t.Fatal(err)
		}
		for l, err := range s.Locks(t.Context(), "l") {
			if err != nil || len(l.Holders) != 1 || string(l.Holders[0].Value) != "abc" {
				t.Errorf("got %+v, %v, want a holder with abc", l, err)
			}
		}
	})
}

// A lock with a session of its own is released by the single operation that ends that session.
func TestLock_Unlock_OwnSessionOnce(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(c.AwaitOwner(1))
		l, err := n.ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		before := n.Stats().Operations
		if err := l.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		if got := n.Stats().Operations - before; got != 1 {
			t.Errorf("got %d operations, want 1", got)
		}
	})
}

// A new waiter is listed with a small age, however long the shard has had its owner, and even
// before the owner has seen the result of its operation.
func TestShard_Locks_AgeOfAFreshWaiter(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		s := h.Node(owner).ShardAt(1)
		harness.MustLock(t, s, "l")
		time.Sleep(time.Minute)
		queued := harness.NewBreakpoint()
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			err := next()
			if slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetLock() != nil }) {
				queued.Block(e)
			}
			return err
		})
		ctx, cancel := context.WithCancel(t.Context())
		got := make(chan error, 1)
		go func() { // stops when cancelled
			_, err := s.Lock(ctx, "l", nil)
			got <- err
		}()
		queued.Await(t, "second lock")
		for l, err := range s.Locks(t.Context(), "l") {
			if err != nil || len(l.Holders) != 1 || len(l.Waiters) != 1 {
				t.Fatalf("got %+v, %v, want a holder and a waiter", l, err)
			}
			if held, waits := l.Holders[0].Age, l.Waiters[0].Age; held < time.Minute || waits < 0 || waits > time.Second {
				t.Errorf("held for %v, want a minute; waits for %v, want a second at most", held, waits)
			}
		}
		queued.Release()
		cancel()
		harness.WantErr(t, "lock", <-got, context.Canceled)
	})
}
