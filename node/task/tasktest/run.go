package tasktest

import (
	"cmp"
	"context"
	"sync"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/task"
)

// patience limits each wait, in virtual time. The node's timers keep a bubble from reporting a deadlock.
const patience = 10 * time.Minute

// A run is one call of task.Set.Run, in which the function has one run.
type run struct {
	stop     context.CancelCauseFunc
	canceled <-chan struct{} // closed when the context of the function ends
	ended    syncx.Signal    // fires when Set.Run has returned
	changed  syncx.Notifier

	mu    sync.Mutex // guards state
	state state
}

// A state says how far the calls of a run have come.
type state struct {
	owed    bool  // the test has asked for a call that has not begun
	calling bool  // the function runs
	busy    bool  // the function or one of its goroutines runs
	result  error // the first error
}

func (r *run) update(change func(*state)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.state)
	r.changed.Notify()
}

func (r *run) current() state {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

// awaitsCall reports whether a call is still to come.
func (r *run) awaitsCall(s state) bool { return s.owed && !syncx.IsClosed(r.canceled) }

// returned reports whether the function and its goroutines have returned, and no wake-up waits.
func (r *run) returned(s state) bool { return !s.busy && !r.awaitsCall(s) }

// Start runs fn with a value, which passes through JSON, and returns the run's task once fn has been
// called. Each run has a larger token. Unlike task.Set.Run, Start does not call fn again after an error.
// The function of the previous run must have returned.
func (tt *Task[T]) Start(value T, fn func(context.Context, *task.Task[T]) error) *task.Task[T] {
	tt.t.Helper()
	tt.endLatest()
	tt.check(tt.set.Put(tt.t.Context(), tt.key, value))
	_, err := tt.set.Get(tt.t.Context(), tt.key) // A value that cannot be decoded would never reach fn.
	tt.check(err)

	ctx, stop := context.WithCancelCause(context.Background())
	r := &run{stop: stop}
	tt.latest = r
	bridge.TasksOf(tt.node).OnResult = func(set string, err error) {
		if set == setName {
			r.update(func(s *state) {
				s.busy = false
				s.result = cmp.Or(s.result, err)
			})
		}
	}
	var first *task.Task[T]
	var started syncx.Signal
	go func() { // Stops in Stop.
		defer r.ended.Fire()
		_ = tt.set.Run(ctx, func(ctx context.Context, t *task.Task[T]) error { // It returns the cause of ctx.
			if first == nil {
				first = t
			}
			if t != first { // This is a retry, or the run after Lose.
				return nil
			}
			r.update(func(s *state) { *s = state{calling: true, busy: true} })
			defer r.update(func(s *state) { s.calling = false })
			started.Fire()
			return fn(ctx, t)
		})
	}()
	tt.await(started.Done(), "the task has not started")
	r.canceled = first.Done()
	context.AfterFunc(first.Context(context.Background()), r.changed.Notify) // Runs once.
	synctest.Wait()
	return first
}

// Wake calls task.Set.Wake. If the function has returned nil, Wake returns once the function has been called
// again. If the function still runs, its next call follows when it returns nil.
func (tt *Task[T]) Wake() {
	tt.t.Helper()
	r := tt.current()
	r.update(func(s *state) { s.owed = true })
	tt.check(tt.set.Wake(tt.t.Context(), tt.key))
	tt.awaitState(func(s state) bool { return s.calling || !r.awaitsCall(s) }, "the task has not been woken")
	synctest.Wait()
}

// Wait blocks until the function and the goroutines of task.Task.Go have returned, also from the call that
// [Task.Wake] has asked for. It returns the first of their errors or panics. It fails the test after ten minutes
// of virtual time.
func (tt *Task[T]) Wait() error {
	tt.t.Helper()
	r := tt.current()
	tt.awaitState(r.returned, "the task's function or one of its goroutines has not returned")
	return r.current().result
}

// Stop stops the run as a planned move does, and then acts like [Task.Wait]. Stopping is closed first,
// and the context ends after the running requests, with the cause node.ErrHandedOver. Guarded writes
// succeed until the function has returned.
func (tt *Task[T]) Stop() error {
	tt.t.Helper()
	r := tt.current()
	r.stop(node.ErrHandedOver)
	err := tt.Wait()
	tt.await(r.ended.Done(), "the task's requests have not returned")
	return err
}

// Lose takes the key away as a partition or a long pause does, and then acts like [Task.Wait]. The
// context ends at once with the cause node.ErrLost, and guarded writes fail with node.ErrFenced.
func (tt *Task[T]) Lose() error {
	tt.t.Helper()
	r, ctx, shard := tt.current(), tt.t.Context(), tt.node.Shard(tt.key)
	// Every run holds the lock of its set's gate.
	for gate, err := range shard.Locks(ctx, keyspace.TaskGates+setName) {
		tt.check(err)
		for _, holder := range gate.Holders {
			tt.check(shard.ForceRelease(ctx, gate.Name, holder.Token))
		}
	}
	tt.await(r.canceled, "the task has not lost its key")
	return tt.Stop()
}

// endLatest ends a run whose function has returned, but whose handler may still serve.
func (tt *Task[T]) endLatest() {
	tt.t.Helper()
	if tt.latest == nil {
		return
	}
	if !tt.latest.returned(tt.latest.current()) {
		tt.t.Fatal("tasktest: the task still runs: call Stop, Lose or Wait before the next Start")
	}
	_ = tt.Stop() // The test has had its chance to ask for the result.
}

func (tt *Task[T]) current() *run {
	tt.t.Helper()
	if tt.latest == nil {
		tt.t.Fatal("tasktest: call Start first")
	}
	return tt.latest
}

func (tt *Task[T]) await(done <-chan struct{}, problem string) {
	tt.t.Helper()
	select {
	case <-done:
	case <-time.After(patience):
		tt.t.Fatalf("tasktest: %s after %v", problem, patience)
	}
}

func (tt *Task[T]) awaitState(holds func(state) bool, problem string) {
	tt.t.Helper()
	for r, deadline := tt.current(), time.Now().Add(patience); ; {
		changed := r.changed.Next()
		if holds(r.current()) {
			return
		}
		if !time.Now().Before(deadline) {
			tt.t.Fatalf("tasktest: %s after %v", problem, patience)
		}
		syncx.SleepOrWake(context.Background(), changed, time.Until(deadline))
	}
}
