//go:build integration

package locks_test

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
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A run with a session of its own is recorded, and the owner dies before it replies. The node
// learns from the next owner that the run has ended before it learns why. It keeps the session
// until then, and RunOnce reports success.
func TestShard_RunOnce_RecordedUnheard(t *testing.T) {
	patient := func(_ int, c *node.Config) { c.RequestTimeout = time.Minute }
	harness.RunGated(t, patient, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		left := harness.Others(h.Cluster, owner)
		s := h.Node(left[0]).ShardAt(1)
		recorded := harness.NewBreakpoint()
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			err := next()
			if harness.RecordsJob(e) {
				recorded.Block(e)
			}
			return err
		})
		var got []byte
		ended := make(chan error, 1)
		go func() { // stops when the run is recorded
			var err error
			got, err = s.RunOnce(t.Context(), "job", &node.JobOptions{TTL: time.Minute}, harness.JobResult("done"))
			ended <- err
		}()
		recorded.Await(t, "record")
		until := time.Now().Add(6 * time.Second) // there is an owner before, and the node has heard from it
		for _, i := range left {
			h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				if harness.RecordsJob(e) && time.Now().Before(until) {
					return raft.ErrNotAppended
				}
				return next()
			})
		}
		h.Kill(owner)
		recorded.Release()
		if err := <-ended; err != nil || string(got) != "done" {
			t.Errorf("run once: got %q, %v, want that it is done", got, err)
		}
		h.Restart(owner)
	})
}

// A finished run through a guarded view is recorded even if the caller releases the guard first.
// Otherwise the job would run again.
func TestShard_RunOnce_GuardIsGivenBack(t *testing.T) {
	harness.RunGated(t, func(_ int, c *node.Config) { c.RequestTimeout = time.Second }, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		left := harness.Others(h.Cluster, owner)
		s := h.Node(left[0]).ShardAt(1)
		l := harness.MustLock(t, s, "guard")
		open := h.RejectJobResults(owner)
		if _, err := s.Guarded(l).RunOnce(t.Context(), "job", nil, harness.JobResult("done")); !errors.Is(err, node.ErrUnknown) {
			t.Fatalf("run once: got %v, want ErrUnknown", err)
		}
		if err := l.Unlock(harness.Within(t, 10*time.Second)); err != nil {
			t.Errorf("unlock: %v", err)
		}
		open.Store(true)
		got, err := h.Node(left[1]).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", nil, harness.JobResult("again"))
		if !errors.Is(err, node.ErrAlreadyDone) || string(got) != "done" {
			t.Errorf("run once by another: got %q, %v, want that it is done", got, err)
		}
	})
}

// Closing a session waits until its finished runs are recorded. Otherwise the jobs would run again.
func TestShard_RunOnce_SessionIsClosed(t *testing.T) {
	harness.RunGated(t, func(_ int, c *node.Config) { c.RequestTimeout = time.Second }, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		left := harness.Others(h.Cluster, owner)
		s := h.Node(left[0]).ShardAt(1)
		x, err := s.Session(t.Context(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		open := h.RejectJobResults(owner)
		if _, err := s.In(x).RunOnce(t.Context(), "job", nil, harness.JobResult("done")); !errors.Is(err, node.ErrUnknown) {
			t.Fatalf("run once: got %v, want ErrUnknown", err)
		}
		closed := make(chan error, 1)
		go func() { closed <- x.Close(harness.Within(t, time.Minute)) }() // stops when the result is recorded
		time.Sleep(700 * time.Millisecond)
		open.Store(true)
		if err := <-closed; err != nil {
			t.Errorf("close: %v", err)
		}
		got, err := h.Node(left[1]).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", nil, harness.JobResult("again"))
		if !errors.Is(err, node.ErrAlreadyDone) || string(got) != "done" {
			t.Errorf("run once by another: got %q, %v, want that it is done", got, err)
		}
	})
}

// A job's function may reuse the options of its RunOnce for another job.
func TestShard_RunOnce_OptionsAreUsedAgain(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, o := c.Node(0).ShardAt(1), &node.JobOptions{Keep: time.Hour}
		if _, err := s.RunOnce(t.Context(), "job", o, func(context.Context, *node.Run) ([]byte, error) {
			o.Keep = time.Second
			return nil, nil
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if _, err := s.RunOnce(t.Context(), "job", nil, harness.JobResult("again")); !errors.Is(err, node.ErrAlreadyDone) {
			t.Errorf("after two minutes: got %v, want ErrAlreadyDone", err)
		}
	})
}

// A guarded lock whose first reply was lost is still acquired, and its session survives, however
// many operations the session has started meanwhile.
func TestShard_Lock_AmongManyOperations(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		owner := h.AwaitOwner(1)
		n := h.Node(harness.Others(h.Cluster, owner)[0])
		s := n.ShardAt(1)
		guard := harness.MustLock(t, s, "guard")
		var lost atomic.Bool
		h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
			err := next()
			if slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetLock() != nil }) && !lost.Swap(true) {
				return errors.Join(raft.ErrOutcomeUnknown, harness.Inspect(n).ExhaustSequence(1))
			}
			return err
		})
		if _, err := s.Guarded(guard).Lock(harness.Within(t, 20*time.Second), "l", nil); err != nil {
			t.Errorf("lock: %v", err)
		}
		if _, err := s.Put(harness.Within(t, 20*time.Second), "k", nil, nil); err != nil {
			t.Errorf("put: %v", err)
		}
	})
}
