package task

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/hold"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A run is one call of the user's function, with the requests that it serves.
type run struct {
	slot     *slot
	ctx      context.Context
	cancel   context.CancelCauseFunc
	stopping syncx.Signal
	ended    atomic.Bool

	// These fields are guarded by slot.mu.
	handler   http.Handler
	completed bool // the function has returned nil
	requests  int
	cause     error       // why the run stops; once set, no request is admitted
	deadline  *time.Timer // cancels a stopping run whose requests take too long
	contexts  *hold.Hold  // caches the results of Task.Context; nil until the first call
}

func (r *run) leave() {
	r.slot.mu.Lock()
	defer r.slot.mu.Unlock()
	r.requests--
	if r.requests == 0 && r.cause != nil {
		r.deadline.Stop()
		r.cancel(r.cause)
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
	r.stopping.Fire()
	r.ended.Store(true)
}

// stopLocked admits no more requests, and cancels the run after those that are running. They get half
// of the time that a handover waits, and the function has the other half to return.
func (r *run) stopLocked(cause error) {
	if r.cause != nil {
		return
	}
	r.cause = cause
	r.stopping.Fire()
	if r.requests == 0 {
		r.cancel(cause)
		return
	}
	limit := r.slot.holder.mirror.runner.n.DrainTimeout() / 2
	r.deadline = time.AfterFunc(limit, func() { r.cancel(cause) })
}

func (r *run) check() error {
	if err := r.slot.holder.check(); err != nil {
		return err
	}
	if r.ended.Load() {
		return base.ErrNotHeld
	}
	return nil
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
