package task

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
)

var errStuck = errors.New("the task has not returned after its context ended")

// stopMargin is added to waits that must outlast another timer.
const stopMargin = 250 * time.Millisecond

// stopTimes are the limits of a planned stop.
type stopTimes struct {
	requests time.Duration // until the running requests are canceled
	function time.Duration // from then until the function is overdue
	canceled time.Duration // for canceled requests to return; a stalled client's connection ends earlier
}

func (s *localSet) stopTimes() stopTimes {
	d := s.n.DrainTimeout()
	return stopTimes{requests: d, function: base.TaskStopTime(d) - d, canceled: max(d/4, inflight.Grace+stopMargin)}
}

// total is how long a stopping node waits for a run.
func (t stopTimes) total() time.Duration {
	return t.requests + max(t.function, t.canceled) + stopMargin
}

// A stop is the state of a run that admits no more requests. It takes these steps:
//
//  1. The running requests finish.
//  2. The run's context ends, and its goroutines return. A loss begins with this step.
//  3. The run ends. If the goroutines are overdue, a restart can bring that about by fencing the run.
type stop struct {
	cause error
	began time.Time
	timer *time.Timer  // limits the current step; guarded by supervisor.mu
	fence syncx.Signal // fires when a restart asks for step 3
	ended syncx.Signal
}

// stopLocked begins a stop, unless one has begun.
func (r *run) stopLocked(cause error) {
	if r.stop != nil {
		return
	}
	r.stop = &stop{cause: cause, began: time.Now()}
	r.stopping.Fire()
	r.countStopLocked()
	r.recordStopLocked()
	if r.requests == 0 {
		r.cancelLocked(cause)
		return
	}
	r.stop.timer = time.AfterFunc(r.runner().stopTimes().requests, func() {
		r.supervisor.mu.Lock()
		defer r.supervisor.mu.Unlock()
		r.cancelLocked(cause)
	})
}

func (r *run) countStopLocked() {
	switch counters, cause := &r.runner().counters, r.stop.cause; {
	case !r.called:
	case r.failed(), errors.Is(cause, ErrChanged), errors.Is(cause, ErrRestarted):
		counters.restarts.Add(1)
	case errors.Is(cause, node.ErrHandedOver), errors.Is(cause, node.ErrLost):
		counters.moves.Add(1)
	}
}

// leave ends a request.
func (r *run) leave() {
	r.supervisor.mu.Lock()
	defer r.supervisor.mu.Unlock()
	r.requests--
	if r.requests == 0 && r.stop != nil {
		r.cancelLocked(r.stop.cause)
		r.supervisor.changed.Notify()
	}
}

// lose cancels the run at once, unless it has ended.
func (r *run) lose() {
	r.supervisor.mu.Lock()
	defer r.supervisor.mu.Unlock()
	if r.phase != ended {
		r.lost = true
		r.stopLocked(node.ErrLost)
		r.cancelLocked(node.ErrLost)
	}
}

// cancelLocked ends the context of a stopping run. The function also gets the time that the
// requests have left unused.
func (r *run) cancelLocked(cause error) {
	if r.ctx.Err() != nil {
		return
	}
	r.cancel(cause)
	if r.stop.timer != nil {
		r.stop.timer.Stop()
	}
	times := r.runner().stopTimes()
	patience := max(times.requests-time.Since(r.stop.began), times.function)
	if r.requests > 0 {
		patience = max(patience, times.canceled)
	}
	r.stop.timer = time.AfterFunc(patience, r.reportOverdue)
}

// reportOverdue reports the run as failing until the run ends, and fences it on request.
func (r *run) reportOverdue() {
	s, runner := r.supervisor, r.runner()
	runner.log.Warn("a task does not return after its context has ended", "key", s.key)
	forget := runner.rt.Failures.Stuck(runner.workOf(s.key), errStuck)
	defer s.followRestarts()()
	select {
	case <-r.stop.ended.Done():
	case <-r.stop.fence.Done():
	}
	forget()
	r.lose()
	if r.endIf(func() bool { return true }) {
		runner.log.Warn("fenced a task that has not returned", "key", s.key, "token", uint64(r.token))
		s.conclude(r)
	}
}

// endWhenQuiet waits until the run has stopped, and its goroutines and requests have returned. It then
// ends the run. It returns false if the run was fenced before.
func (r *run) endWhenQuiet() bool {
	<-r.ctx.Done()
	if r.endIf(func() bool { return r.goroutines == 0 && r.requests == 0 }) {
		return true
	}
	// The wait for canceled requests is limited, because a handler may be blocked for good.
	ctx, cancel := context.WithTimeout(context.Background(), r.runner().stopTimes().canceled)
	defer cancel()
	_ = r.supervisor.await(ctx, func() bool { return r.requests == 0 })
	for r.supervisor.liveRun() == r {
		_ = r.supervisor.await(context.Background(), func() bool { return r.goroutines == 0 || r.phase == ended })
		if r.endIf(func() bool { return r.goroutines == 0 }) { // A handler may just have called Task.Go.
			return true
		}
	}
	return false
}

// endIf ends a canceled run if a condition holds under supervisor.mu. It returns true for only one
// call, whose caller must conclude the run.
func (r *run) endIf(holds func() bool) bool {
	r.supervisor.mu.Lock()
	defer r.supervisor.mu.Unlock()
	if r.phase == ended || !holds() {
		return false
	}
	r.lost = errors.Is(r.checkLocked(), node.ErrLost)
	r.advanceLocked(ended)
	r.stop.timer.Stop()
	r.stop.ended.Fire()
	r.supervisor.changed.Notify()
	return true
}

// awaitEnd waits until a stopping run has ended. It fails if ctx ends first.
func (r *run) awaitEnd(ctx context.Context) error { return syncx.Await(ctx, r.stop.ended.Done()) }
