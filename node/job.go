package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Bounds of jobs.
const (
	maxResult = fsm.MaxJobResult // bytes
	minKeep   = time.Second
	maxKeep   = 3650 * 24 * time.Hour
)

// JobOptions are for RunOnce; nil is the default.
type JobOptions struct {
	// Keep is how long the record of a completed run is wanted, 1 s to 3650 days; zero: for ever, until ForgetJob. After it the record is
	// forgotten, and whoever then asks for the job runs it anew. So make it longer than anybody may come late, and keep names unique, as by a
	// date. It is counted by the clocks of the shard's owners since boot, never by a wall clock: time without an owner does not count, a
	// change of owner adds up to two minutes, and a record is never forgotten early. The run that completes decides. A job that was begun and is never
	// completed stays on record, in the memory of every replica, until ForgetJob.
	Keep time.Duration
	// Wait bounds the time that RunOnce waits while another runs the job; then it fails with ErrHeld. Zero: only ctx bounds it. The time until an owner is reached
	// is always bounded by ctx alone.
	Wait time.Duration
	// TTL is that of LockOptions: how long the run outlives a process that dies before another may run the job, unless its node starts again sooner.
	TTL time.Duration
}

func (o *JobOptions) check() error {
	if o.Keep != 0 && (o.Keep < minKeep || o.Keep > maxKeep) {
		return fmt.Errorf("run once: %w: Keep is %v: give 0, or %v to %v", ErrInvalid, o.Keep, minKeep, maxKeep)
	}
	return nil
}

// A Run is one attempt to run a job. It is safe for concurrent use, and has the methods of Hold.
type Run struct{ *grant }

var _ Hold = (*Run)(nil)

// Attempt counts the runs of the job that were begun, this one included, from 1. A number above 1 says that a former one did not complete, and may not have come to its function.
func (r *Run) Attempt() int {
	if r.grant == nil {
		return 0
	}
	return int(r.attempt)
}

// RunOnce runs fn unless the job, 1 to 1024 bytes, has a completed run on record anywhere; then it returns that run's whole result and
// ErrAlreadyDone. While another runs the job it waits. When fn returns nil its result, at most 64 KiB, is recorded and the run released in one step,
// guarded by the run's token, also if ctx has ended meanwhile, or this node took the run for lost before the cluster ended it. If that takes longer than Config.RequestTimeout it goes on in the background, while the run is
// held and nobody else does the job, and the error wraps ErrUnknown.
//
// The promise is one recorded completion. fn may have run before, in part or to its end, and may still run in a process that was paused or cut off. So what it does
// outside should carry the token, which keeps out such a late run, and be recorded there under a key that must be unique, such as customer and date, so that the next run
// leaves it out. It must be durable when fn returns nil, since the record is: sync files, and commit transactions, to the replica that may take over, too.
//
// fn's ctx ends with ctx or the run, and when a Shutdown begins, which waits for fn up to Config.DrainTimeout: look at it between the pieces of work, see Own. If fn has not returned nil by then, the
// next RunOnce of the job, on any node, runs it from its beginning. Nil says that all is done, also once ctx has ended: if something is left then, return context.Cause(ctx),
// or it is left out for ever.
//
// After an error fn is not run again, as Own and Lead do it: who waits for the job runs it, and then nobody does. So call RunOnce again, every few minutes, until it returns nil or
// ErrAlreadyDone. Nothing ends an fn that hangs, and nobody else runs the job while its process lives: give fn a time limit.
//
// fn's error is returned as it is, but does not match ErrAlreadyDone, which would be another job's, and the job stays to be done. A panic is not swallowed: the run is given back first, and
// whoever waits for the job runs fn next. After three errors the job stays to be done although fn may have done its work. ErrLost: the run was lost before its result was recorded. ErrFenced:
// the view's guard was. ErrClosed, which may match ErrNoQuorum too: the node ended before. After ErrUnknown the result may be recorded. If the result is over 64 KiB the run is
// recorded without it, and the error matches ErrTooLarge and ErrAlreadyDone. Other errors are those of Lock.
func (s *Shard) RunOnce(ctx context.Context, job string, o *JobOptions, fn func(context.Context, *Run) ([]byte, error)) ([]byte, error) {
	if fn == nil {
		return nil, fmt.Errorf("run once: %w: fn is nil", ErrInvalid)
	}
	var own JobOptions // fn may use o for something else
	if o != nil {
		own = *o
	}
	o = &own
	if err := o.check(); err != nil {
		return nil, err
	}
	g, done, err := s.acquire(ctx, &request{what: "run once", name: job, op: &fsmpb.Lock{Kind: fsmpb.Lock_JOB}, ttl: o.TTL, wait: o.Wait})
	switch {
	case err != nil:
		return nil, stillToDo(err)
	case done.GetStatus() == fsmpb.Result_DONE:
		return bytes.Clone(done.GetJob().GetResult()), fmt.Errorf("run once %q: %w", job, ErrAlreadyDone)
	}
	r := &Run{g}
	if !s.n.leading.enter(g) {
		r.giveBack(ctx)
		return nil, fmt.Errorf("run once %q: %w", job, ErrClosed)
	}
	defer s.n.leading.leave(g)
	result, err := r.run(ctx, fn)
	if err != nil {
		return nil, stillToDo(err)
	}
	size := len(result)
	if size > maxResult { // fn has done its work, and would come to the same again
		result = nil
	}
	if err := r.complete(ctx, result, o.Keep); err != nil {
		return nil, fmt.Errorf("run once %q: record the result: %w", job, err)
	}
	if size > maxResult {
		return nil, fmt.Errorf("run once %q: %w: the run is recorded without its result, which is %w: %d bytes, at most %d are allowed", job, ErrAlreadyDone, ErrTooLarge, size, maxResult)
	}
	return result, nil
}

// stillToDo is the error of a RunOnce that found no completed run. It may be that of another one, which fn returned or ctx ended with, as errgroup has it: then
// it does not match ErrAlreadyDone, or the caller would leave this job out.
func stillToDo(err error) error {
	if errors.Is(err, ErrAlreadyDone) {
		return &anothersDone{err}
	}
	return err
}

// anothersDone matches what its error does, but not ErrAlreadyDone. So it has no Unwrap.
type anothersDone struct{ error }

// Is is for errors.Is.
func (e *anothersDone) Is(target error) bool {
	return target != ErrAlreadyDone && errors.Is(e.error, target)
}

// As is for errors.As.
func (e *anothersDone) As(target any) bool { return errors.As(e.error, target) }

// run calls fn. If that fails the run is given back, also if it panics, which is the user's: nothing would end it else but the session.
func (r *Run) run(ctx context.Context, fn func(context.Context, *Run) ([]byte, error)) (result []byte, err error) {
	completed := false
	defer func() {
		if !completed {
			r.giveBack(ctx)
		}
	}()
	result, err = fn(r.Context(ctx), r)
	completed = err == nil
	return result, err
}

// complete records the result and releases the run, whatever has become of ctx: fn has done its work, and nobody is to do it again. If the record is
// refused the run is given back, so that somebody can.
func (r *Run) complete(ctx context.Context, result []byte, keep time.Duration) error {
	r.s.records.Add(1) // completeLater counts for itself
	defer r.s.records.Add(-1)
	done := &fsmpb.JobDone{
		Name: []byte(r.name), Token: uint64(r.hold.token), Result: bytes.Clone(result), Keep: int64(keep), At: max(r.s.g.n.env.Date().UnixNano(), 0),
	}
	op := func(guards []*fsmpb.Guard) *fsmpb.Op {
		return &fsmpb.Op{Guards: guards, Kind: &fsmpb.Op_JobDone{JobDone: done}}
	}
	_, err := r.release(context.WithoutCancel(ctx), op(r.guards))
	if errors.Is(err, ErrLost) {
		err = r.completeLost(context.WithoutCancel(ctx), op(r.guards))
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotHeld):
		return ErrLost
	case errors.Is(err, errEnded): // the run ended with its session, and there is nothing left to try
		return err
	case errors.Is(err, ErrClosed), !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNoQuorum) && !errors.Is(err, context.DeadlineExceeded): // which alone says that nothing was sent
		r.giveBackLater()
		return err
	}
	r.completeLater(op(nil)) // the caller may give the view's guard back as soon as RunOnce returns, and fn has done its work under it
	return fmt.Errorf("%w: it is tried on while the run is held: %w", ErrUnknown, context.DeadlineExceeded)
}

// completeLost records the result of a run that is lost by this node's clock alone, as while the shard has no owner. As long as the log has the run nobody else has begun
// the job. It is ErrLost if the log was asked before.
func (r *Run) completeLost(ctx context.Context, op *fsmpb.Op) error {
	ctx, end, err := r.s.g.n.begin(ctx, true)
	if err != nil {
		return err
	}
	defer end()
	if err := r.turn.take(ctx); err != nil {
		return err
	}
	defer r.turn.leave()
	if r.sent || r.released.Load() {
		return ErrLost
	}
	r.sent = true
	_, err = r.send(ctx, op)
	return err
}

// completeLater records the result in the background. A shutdown waits for it as for a callback, and does not end the run's session meanwhile.
func (r *Run) completeLater(op *fsmpb.Op) {
	r.hold.release()
	n := r.s.g.n
	n.leading.stay(r.grant)
	r.s.records.Add(1)
	if !n.life.tasks.spawn(func() { // stops when it is recorded or refused, as after the session's end in the log, or with the node
		defer n.leading.leave(r.grant)
		defer r.s.records.Add(-1)
		if err := r.sendAgain(n.life.ctx, op); err != nil {
			n.aside().Warn("result of a job was not recorded", "shard", r.s.g.id, "token", uint64(r.hold.token), "err", err)
			r.giveBackLater()
		}
	}) {
		r.s.records.Add(-1)
		n.leading.leave(r.grant)
	}
}
