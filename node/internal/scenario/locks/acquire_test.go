//go:build integration

package locks_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// wantUnknown checks that an error does not claim that nothing was done.
func wantUnknown(t *testing.T, what string, err error) {
	t.Helper()
	harness.WantErr(t, what, err, node.ErrUnknown)
	if errors.Is(err, node.ErrNoQuorum) {
		t.Errorf("%s: %v says that nothing was done", what, err)
	}
}

// The owner grants a lock and dies before it replies, and no new owner appears before ctx ends. The
// error says that the lock may stay held for a while, although the caller's session has expired
// locally.
func TestShard_TryLock_NoOtherOwner(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		left := harness.Others(h.Cluster, owner)
		granted, got := h.TryLockWithoutReply(owner, left[0], 5*time.Second)
		h.Kill(owner)
		h.Kill(left[1])
		granted.Release()
		wantUnknown(t, "try lock", <-got)
		h.Restart(owner)
		h.Restart(left[1])
		harness.MustLock(t, h.Node(owner).ShardAt(1), "l")
	})
}

// The owner dies before it replies with a grant, and the next owner is slow to end the expired
// session. The next attempt must not find the lock held by the caller itself.
func TestShard_TryLock_BehindItself(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		left := harness.Others(h.Cluster, owner)
		granted, got := h.TryLockWithoutReply(owner, left[0], time.Minute)
		expired, until := time.Now().Add(1500*time.Millisecond), time.Now().Add(10*time.Second)
		for _, i := range left {
			h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				for _, op := range e.GetBatch().GetOps() {
					if op.GetEndSessions() != nil && time.Now().Before(until) {
						return raft.ErrNotAppended
					}
				}
				return next()
			})
		}
		h.Isolate(left[0]) // The voters would keep the session alive.
		h.Kill(owner)
		granted.Release()
		time.Sleep(time.Until(expired))
		h.Heal()
		if err := <-got; err != nil {
			t.Errorf("try lock: %v", err)
		}
		if time.Now().Before(until) {
			t.Error("the former session had not ended: this test shows nothing")
		}
		h.Restart(owner)
	})
}

// A lock is granted after a wait, but the view's guard can no longer be checked. The error says
// that the lock may stay held for a moment.
func TestShard_Guarded_NoOwnerAfterTheWait(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		s := h.Node(harness.Others(h.Cluster, owner)[0]).ShardAt(1)
		guard, before := harness.MustLock(t, s, "guard"), harness.MustLock(t, s, "l")
		touches, refused := 0, make(chan struct{})
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			for _, op := range e.GetBatch().GetOps() {
				if op.GetTouch() != nil {
					touches++
					if touches == 10 {
						close(refused)
					}
					return raft.ErrNotAppended
				}
			}
			return next()
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		got := make(chan error, 1)
		go func() { // stops when cancelled
			_, err := s.Guarded(guard).Lock(ctx, "l", nil)
			got <- err
		}()
		time.Sleep(time.Second)
		if err := before.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-refused
		time.Sleep(70 * time.Millisecond) // it has been told, and waits before it asks again
		cancel()
		wantUnknown(t, "lock", <-got)
		harness.MustLock(t, s, "l")
	})
}

// Lock requests that never reached an owner leave nothing to release in the background.
func TestShard_TryLock_NeverSent(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: patientSessions}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		s := c.Node(i).ShardAt(1)
		harness.MustPut(t, s, "first", "") // the session is there
		c.Isolate(i)
		time.Sleep(20 * time.Second) // its connections are known to be broken: what is sent on one before may arrive later
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() { // stops after a second
				_, err := s.TryLock(harness.Within(t, time.Second), "l", nil)
				harness.WantErr(t, "try lock that is cut off", err, node.ErrNoQuorum)
			})
		}
		wg.Wait()
		if n := harness.Inspect(c.Node(i)).BackgroundReleases(); n != 0 {
			t.Errorf("%d are being given back, want none", n)
		}
		c.Heal()
		harness.MustLock(t, s, "l")
	})
}
