package node_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A run with a session of its own was recorded, and its owner died with the answer. From the next owner its node hears that the run has ended, before it hears by what: it keeps the
// session until then, and RunOnce says that the run is recorded.
func TestShard_RunOnce_RecordedUnheard(t *testing.T) {
	patient := func(_ int, c *node.Config) { c.RequestTimeout = time.Minute }
	inHoles(t, patient, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		left := others(h.Cluster, owner)
		s := h.Node(left[0]).ShardAt(1)
		recorded := newStopped()
		h.gates[owner].proposals(func(e *fsmpb.Entry, next func() error) error {
			err := next()
			if recordsJob(e) {
				recorded.hold(e)
			}
			return err
		})
		var got []byte
		ended := make(chan error, 1)
		go func() { // stops when the run is recorded
			var err error
			got, err = s.RunOnce(t.Context(), "job", &node.JobOptions{TTL: time.Minute}, result("done"))
			ended <- err
		}()
		recorded.await(t, "record")
		until := time.Now().Add(6 * time.Second) // there is an owner before, and the node has heard from it
		for _, i := range left {
			h.gates[i].proposals(func(e *fsmpb.Entry, next func() error) error {
				if recordsJob(e) && time.Now().Before(until) {
					return raft.ErrNotAppended
				}
				return next()
			})
		}
		h.Kill(owner)
		recorded.release()
		if err := <-ended; err != nil || string(got) != "done" {
			t.Errorf("run once: got %q, %v, want that it is done", got, err)
		}
		h.Restart(owner)
	})
}

// recordsJob says whether an entry has the result of a job.
func recordsJob(e *fsmpb.Entry) bool {
	return slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetJobDone() != nil })
}

// recordsNothing has no result of a job recorded by the owner until open is set.
func (h *holes) recordsNothing(owner int) (open *atomic.Bool) {
	open = new(atomic.Bool)
	h.gates[owner].proposals(func(e *fsmpb.Entry, next func() error) error {
		if !open.Load() && recordsJob(e) {
			return raft.ErrNotAppended
		}
		return next()
	})
	return open
}

// A run through a guarded view that is finished is recorded, also if its caller gives the guard back while that is still to be done: else the job would be done again.
func TestShard_RunOnce_GuardIsGivenBack(t *testing.T) {
	inHoles(t, func(_ int, c *node.Config) { c.RequestTimeout = time.Second }, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		left := others(h.Cluster, owner)
		s := h.Node(left[0]).ShardAt(1)
		l := mustLock(t, s, "guard")
		open := h.recordsNothing(owner)
		if _, err := s.Guarded(l).RunOnce(t.Context(), "job", nil, result("done")); !errors.Is(err, node.ErrUnknown) {
			t.Fatalf("run once: got %v, want ErrUnknown", err)
		}
		if err := l.Unlock(within(t, 10*time.Second)); err != nil {
			t.Errorf("unlock: %v", err)
		}
		open.Store(true)
		got, err := h.Node(left[1]).ShardAt(1).RunOnce(within(t, time.Minute), "job", nil, result("again"))
		if !errors.Is(err, node.ErrAlreadyDone) || string(got) != "done" {
			t.Errorf("run once by another: got %q, %v, want that it is done", got, err)
		}
	})
}

// A session that is closed while the result of a finished run under it is still to be recorded stays until that is done: else the job would be done again.
func TestShard_RunOnce_SessionIsClosed(t *testing.T) {
	inHoles(t, func(_ int, c *node.Config) { c.RequestTimeout = time.Second }, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		left := others(h.Cluster, owner)
		s := h.Node(left[0]).ShardAt(1)
		x, err := s.Session(t.Context(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		open := h.recordsNothing(owner)
		if _, err := s.In(x).RunOnce(t.Context(), "job", nil, result("done")); !errors.Is(err, node.ErrUnknown) {
			t.Fatalf("run once: got %v, want ErrUnknown", err)
		}
		closed := make(chan error, 1)
		go func() { closed <- x.Close(within(t, time.Minute)) }() // stops when the result is recorded
		time.Sleep(700 * time.Millisecond)
		open.Store(true)
		if err := <-closed; err != nil {
			t.Errorf("close: %v", err)
		}
		got, err := h.Node(left[1]).ShardAt(1).RunOnce(within(t, time.Minute), "job", nil, result("again"))
		if !errors.Is(err, node.ErrAlreadyDone) || string(got) != "done" {
			t.Errorf("run once by another: got %q, %v, want that it is done", got, err)
		}
	})
}

// The function of a job may use the options of its RunOnce for another one.
func TestShard_RunOnce_OptionsAreUsedAgain(t *testing.T) {
	bubble(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, o := c.Node(0).ShardAt(1), &node.JobOptions{Keep: time.Hour}
		if _, err := s.RunOnce(t.Context(), "job", o, func(context.Context, *node.Run) ([]byte, error) {
			o.Keep = time.Second
			return nil, nil
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if _, err := s.RunOnce(t.Context(), "job", nil, result("again")); !errors.Is(err, node.ErrAlreadyDone) {
			t.Errorf("after two minutes: got %v, want ErrAlreadyDone", err)
		}
	})
}

// A guarded lock whose first answer was lost is had, and its session goes on, however many operations that has begun meanwhile.
func TestShard_Lock_AmongManyOperations(t *testing.T) {
	inHoles(t, nil, func(t *testing.T, h *holes) {
		owner := h.AwaitOwner(1)
		n := h.Node(others(h.Cluster, owner)[0])
		s := n.ShardAt(1)
		guard := mustLock(t, s, "guard")
		var lost atomic.Bool
		h.gates[owner].proposals(func(e *fsmpb.Entry, next func() error) error {
			err := next()
			if slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetLock() != nil }) && !lost.Swap(true) {
				return errors.Join(raft.ErrOutcomeUnknown, inspect(n).ExhaustSequence(1))
			}
			return err
		})
		if _, err := s.Guarded(guard).Lock(within(t, 20*time.Second), "l", nil); err != nil {
			t.Errorf("lock: %v", err)
		}
		if _, err := s.Put(within(t, 20*time.Second), "k", nil, nil); err != nil {
			t.Errorf("put: %v", err)
		}
	})
}
