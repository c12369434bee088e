package task

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/hold"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

var errStuck = errors.New("the task has not returned after its context ended")

// A run is one call of the user's function, with the requests that it serves.
type run struct {
	slot     *slot
	ctx      context.Context
	cancel   context.CancelCauseFunc
	stopping syncx.Signal
	drained  syncx.Signal // fires when the last request of a stopping run has returned
	ended    syncx.Signal

	// These fields are guarded by slot.mu.
	handler   http.Handler
	completed bool // the function has returned nil
	requests  int
	cause     error       // why the run stops; once set, no request is admitted
	deadline  *time.Timer // cancels a stopping run whose requests take too long
	overdue   *time.Timer // reports a stopping run that does not end
	contexts  *hold.Hold  // caches the results of Task.Context; nil until the first call
}

func (r *run) leave() {
	r.slot.mu.Lock()
	defer r.slot.mu.Unlock()
	r.requests--
	if r.requests == 0 && r.cause != nil {
		r.deadline.Stop()
		r.cancel(r.cause)
		r.drained.Fire()
	}
}

// end waits until a run whose function has returned serves no more requests. A failure stops the run.
// Without one, the run serves until its slot is retired.
func (r *run) end(failure error) {
	s := r.slot
	s.mu.Lock()
	if failure != nil {
		r.stopLocked(failure)
	} else if r.ctx.Err() == nil {
		r.completed = true
		s.changed.Notify()
	}
	s.mu.Unlock()
	<-r.ctx.Done()
	s.mu.Lock()
	r.stopLocked(context.Cause(r.ctx))
	r.overdue.Stop()
	serving := r.requests > 0
	s.mu.Unlock()
	// The next run may have the same token, so canceled requests must return first. The wait is limited,
	// because a stalled client can block a handler.
	if serving {
		syncx.SleepOrWake(context.Background(), r.drained.Done(), r.drainTimeout()/4)
	}
	r.ended.Fire()
}

func (r *run) drainTimeout() time.Duration { return r.slot.holder.mirror.runner.n.DrainTimeout() }

// reportOverdue reports the run as failing until the run ends.
func (r *run) reportOverdue() {
	set, key := r.slot.holder.mirror.runner, r.slot.key
	set.log.Warn("a task does not return after its context has ended", "key", key)
	forget := set.rt.Failures.Stuck(base.Work{Kind: base.WorkTask, Name: set.name, Key: key}, errStuck)
	<-r.ended.Done()
	forget()
}

// stopLocked admits no more requests, and cancels the run after those that are running. They get half
// of the time that a handover waits, and the function has the other half to return.
func (r *run) stopLocked(cause error) {
	if r.cause != nil {
		return
	}
	r.cause = cause
	r.stopping.Fire()
	r.overdue = time.AfterFunc(r.drainTimeout(), r.reportOverdue)
	if r.requests == 0 {
		r.cancel(cause)
		return
	}
	r.deadline = time.AfterFunc(r.drainTimeout()/2, func() { r.cancel(cause) })
}

func (r *run) check() error {
	if err := r.slot.holder.check(); err != nil {
		return err
	}
	select {
	case <-r.ended.Done():
		return base.ErrNotHeld
	default:
		return nil
	}
}

func (r *run) context(parent context.Context) context.Context {
	r.slot.mu.Lock()
	if r.contexts == nil {
		r.contexts = &hold.Hold{}
		r.contexts.Init(nil, 0, nil)            // Only Check needs a clock and a lease.
		context.AfterFunc(r.ctx, r.endContexts) // Runs once.
	}
	r.slot.mu.Unlock()
	if r.ctx.Err() != nil {
		r.endContexts()
	}
	return r.contexts.Context(parent)
}

func (r *run) endContexts() { r.contexts.Notify(context.Cause(r.ctx)) }
