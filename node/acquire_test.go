package node_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/nodetest"
)

// tryUnheard has node i try for the lock "l", under a session that ends soon. It returns when the owner has granted that, and will not answer: it is to be killed, and
// then released.
func (h *holes) tryUnheard(owner, i int, limit time.Duration) (granted *stopped, got <-chan error) {
	granted = newStopped()
	h.gates[owner].proposals(func(e *fsmpb.Entry, next func() error) error {
		err := next()
		for _, op := range e.GetBatch().GetOps() {
			if string(op.GetLock().GetName()) == "l" {
				granted.hold(e)
			}
		}
		return err
	})
	errs := make(chan error, 1)
	go func() { // stops after limit
		_, err := h.Node(i).ShardAt(1).TryLock(within(h.t, limit), "l", &node.LockOptions{TTL: time.Second})
		errs <- err
	}()
	granted.await(h.t, "lock")
	return granted, errs
}

// wantUnknown is for an error that must not say that nothing was done.
func wantUnknown(t *testing.T, what string, err error) {
	t.Helper()
	wantErr(t, what, err, node.ErrUnknown)
	if errors.Is(err, node.ErrNoQuorum) {
		t.Errorf("%s: %v says that nothing was done", what, err)
	}
}

// A lock that was granted, and whose owner died with the answer, may be held for a while if no other owner comes before ctx ends, though its session has lapsed here: the error
// says so.
func TestShard_TryLock_NoOtherOwner(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		left := others(h.Cluster, owner)
		granted, got := h.tryUnheard(owner, left[0], 5*time.Second)
		h.Kill(owner)
		h.Kill(left[1])
		granted.release()
		wantUnknown(t, "try lock", <-got)
		h.Restart(owner)
		h.Restart(left[1])
		mustLock(t, h.Node(owner).ShardAt(1), "l")
	})
}

// The same with another owner, which takes its time to end the lapsed session: the next attempt does not find the lock held by the caller itself.
func TestShard_TryLock_BehindItself(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		left := others(h.Cluster, owner)
		granted, got := h.tryUnheard(owner, left[0], time.Minute)
		until := time.Now().Add(10 * time.Second)
		for _, i := range left {
			h.gates[i].proposals(func(e *fsmpb.Entry, next func() error) error {
				for _, op := range e.GetBatch().GetOps() {
					if op.GetEndSessions() != nil && time.Now().Before(until) {
						return raft.ErrNotAppended
					}
				}
				return next()
			})
		}
		h.Kill(owner)
		granted.release()
		if err := <-got; err != nil {
			t.Errorf("try lock: %v", err)
		}
		if time.Now().Before(until) {
			t.Error("the former session had not ended: this test shows nothing")
		}
		h.Restart(owner)
	})
}

// A lock that was granted after a wait, and whose view's guard cannot be looked at any more, may be held for a moment: the error says so.
func TestShard_Guarded_NoOwnerAfterTheWait(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		s := h.Node(others(h.Cluster, owner)[0]).ShardAt(1)
		guard, before := mustLock(t, s, "guard"), mustLock(t, s, "l")
		touches, refused := 0, make(chan struct{})
		h.gates[owner].proposals(func(e *fsmpb.Entry, next func() error) error {
			for _, op := range e.GetBatch().GetOps() {
				if op.GetTouch() != nil {
					if touches++; touches == 10 {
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
		mustLock(t, s, "l")
	})
}

// Locks that no owner has heard of leave nothing to be given back, however many they are.
func TestShard_TryLock_NeverSent(t *testing.T) {
	bubble(t, 3, &nodetest.Options{Config: patientSessions}, func(t *testing.T, c *nodetest.Cluster) {
		i := others(c, c.AwaitOwner(1))[0]
		s := c.Node(i).ShardAt(1)
		mustPut(t, s, "first", "") // the session is there
		c.Isolate(i)
		time.Sleep(20 * time.Second) // its connections are known to be broken: what is sent on one before may arrive later
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() { // stops after a second
				_, err := s.TryLock(within(t, time.Second), "l", nil)
				wantErr(t, "try lock that is cut off", err, node.ErrNoQuorum)
			})
		}
		wg.Wait()
		if n := inspect(c.Node(i)).BackgroundReleases(); n != 0 {
			t.Errorf("%d are being given back, want none", n)
		}
		c.Heal()
		mustLock(t, s, "l")
	})
}
