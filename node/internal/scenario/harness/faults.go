package harness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/raft"
)

// OnClaim routes every claim that node i proposes through f.
func (h *Gated) OnClaim(i int, f func(next func() error) error) {
	h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
		if e.GetClaim() == nil {
			return next()
		}
		return f(next)
	})
}

// ClearGate removes all hooks from the gate of node i.
func (h *Gated) ClearGate(i int) {
	h.Gates[i].OnPropose(nil)
	h.Gates[i].OnRead(nil)
}

// TryLockWithoutReply makes node i try the lock "l" in a short session. It returns once the owner
// has committed the grant and is blocked before its reply. The caller must kill the owner and then
// release the breakpoint.
func (h *Gated) TryLockWithoutReply(owner, i int, limit time.Duration) (granted *Breakpoint, got <-chan error) {
	granted = NewBreakpoint()
	h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
		err := next()
		for _, op := range e.GetBatch().GetOps() {
			if string(op.GetLock().GetName()) == "l" {
				granted.Block(e)
			}
		}
		return err
	})
	errs := make(chan error, 1)
	go func() { // stops after limit
		_, err := h.Node(i).ShardAt(1).TryLock(Within(h.t, limit), "l", &node.LockOptions{TTL: time.Second})
		errs <- err
	}()
	granted.Await(h.t, "lock")
	return granted, errs
}

// DelayEntries delays every proposal by d until end is called.
func (h *Gated) DelayEntries(d time.Duration) (end func()) {
	slow := func(_ *fsmpb.Entry, next func() error) error {
		time.Sleep(d)
		return next()
	}
	for i := range h.Gates {
		h.Gates[i].OnPropose(slow)
	}
	return func() {
		for i := range h.Gates {
			h.Gates[i].OnPropose(nil)
		}
	}
}

// KeepBusy makes the given number of callers write continuously at the owner until end is called.
// Each write fills a log entry.
func (h *Gated) KeepBusy(owner, callers int) (end func()) {
	h.t.Helper()
	s, x := h.Node(owner).ShardAt(1), FullEntry()
	MustPut(h.t, s, "k", "v") // opens the session
	ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Minute)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() { // stops when cancelled
			for ctx.Err() == nil {
				if _, err := s.Txn(ctx, x); err != nil {
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// FullEntry returns a transaction that changes nothing and fills a log entry by itself.
func FullEntry() (t node.Txn) {
	for i := range 128 {
		t.Then = append(t.Then, node.DeleteOp(fmt.Sprint("absent/", i)))
	}
	return t
}

// RecordsJob reports whether the entry records the result of a job.
func RecordsJob(e *fsmpb.Entry) bool {
	return slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetJobDone() != nil })
}

// RejectJobResults makes the owner's proposals of job results fail until open is set.
func (h *Gated) RejectJobResults(owner int) (open *atomic.Bool) {
	open = new(atomic.Bool)
	h.Gates[owner].OnPropose(func(e *fsmpb.Entry, next func() error) error {
		if !open.Load() && RecordsJob(e) {
			return raft.ErrNotAppended
		}
		return next()
	})
	return open
}
