package task

import (
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// observeStart tells the node's observers that the run's function is about to be called.
func (r *run) observeStart(began time.Time) {
	s, runner := r.supervisor, r.runner()
	if !runner.rt.Observers.Any() {
		return
	}
	cause := "assigned"
	switch {
	case r.repeated:
		cause = "retry"
	case s.demand != nil && r.wake != 0:
		cause = "wake"
	case s.demand != nil:
		cause = "request"
	}
	runner.rt.Observers.Task(base.TaskChange{
		Set: runner.name, Key: s.key, Token: uint64(r.token), Started: true, Cause: cause, Took: time.Since(began),
	})
}

// observeStop tells the node's observers that the run has ended, unless its function was never called.
func (r *run) observeStop() {
	s, runner := r.supervisor, r.runner()
	if !r.called || !runner.rt.Observers.Any() {
		return
	}
	s.mu.Lock() // The goroutines of a fenced run may still return.
	change := base.TaskChange{
		Set: runner.name, Key: s.key, Token: uint64(r.token), Cause: r.stopCauseLocked(), Took: time.Since(r.stop.began), Err: r.failure,
	}
	s.mu.Unlock()
	runner.rt.Observers.Task(change)
}

// stopCauseLocked returns one of the causes that node.TaskChange lists.
func (r *run) stopCauseLocked() string {
	is := func(target error) bool { return errors.Is(r.stop.cause, target) }
	switch {
	case r.failure != nil && is(r.failure): // The task's error may wrap any of the other causes.
		return "failed"
	case is(ErrChanged):
		return "changed"
	case is(ErrDeleted):
		return "deleted"
	case is(ErrPaused):
		return "paused"
	case is(ErrRestarted):
		return "restarted"
	case is(ErrIdle):
		return "idle"
	case is(node.ErrHandedOver):
		return "handover"
	case is(node.ErrLost):
		return "lost"
	}
	return "stopped"
}
