package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// Each key has one turn: the exclusive right to run a handler and to change the entity in memory. Calls,
// messages and alarms wait for the turn in order, and pass it on before their writes have committed.

var (
	errQueued      = errors.New("earlier calls to the entity are still running")
	errBusy        = fmt.Errorf("%w: earlier calls to the entity leave no time before the deadline", node.ErrOverloaded)
	errInterrupted = errors.New("the handler was interrupted")
	// errUnprepared means that a step needs a read, which must not hold up the key's other calls.
	errUnprepared = errors.New("the step needs a read before its turn")
)

// A step runs while no other step runs for its key. It returns its change, which may be nil.
type step func(*activation) (change, error)

// A queue has the measurements by which a key refuses the calls that would miss their deadlines.
type queue struct {
	costs    map[*operation]time.Duration // moving averages of slow steps; guarded by the turn
	turns    atomic.Uint64                // counts the steps
	waiting  atomic.Int32
	loading  atomic.Bool // the job that has the turn waits for the shard
	overload atomic.Pointer[overload]
}

// execute runs a step, and waits until everything that the step saw or changed has committed. After
// an error other than node.ErrUnknown, the step's change will never commit.
func (j *job) execute(op *operation, run step) error {
	b, changed, err := j.takeTurn(op, run)
	if err != nil {
		return err
	}
	err = b.await(j.ctx)
	if err != nil && !changed { // The outcome of another call's write is not this call's outcome.
		return errors.New("the entity's state could not be confirmed at its shard")
	}
	return err
}

func (j *job) takeTurn(op *operation, run step) (b *batch, changed bool, err error) {
	t, c, q := j.t, j.cell, &j.cell.queue
	waited, err := j.awaitTurn()
	if err != nil {
		return nil, false, err
	}
	defer func() { <-c.turn }()
	if t.hold.Check() != nil || t.jobs.isEvicted(c) {
		return nil, false, errMoving
	}
	// Refuse a call that probably cannot finish in time. The estimate may be wrong, so the call still
	// runs unless other calls are waiting or the key was recently overloaded.
	cost := q.costs[op] * 5 / 4
	tooLate := waited && timeLeft(j.ctx) < cost
	if tooLate && (q.waiting.Load() > 0 || q.overloadedFor(j.timeout)) {
		return nil, false, j.refuse()
	}
	q.loading.Store(true)
	a, err := t.activate(j.ctx, c)
	q.loading.Store(false)
	if err != nil {
		return nil, false, err
	}
	began := time.Now()
	apply, err := run(a)
	if err != errUnprepared {
		q.measure(op, time.Since(began))
	}
	if waited && timeLeft(j.ctx) <= 0 {
		j.noteOverload()
	}
	if err != nil {
		return nil, false, err
	}
	b, err = a.join(apply)
	return b, apply != nil, err
}

// awaitTurn takes the key's turn, unless too little time would be left for the commit and the reply.
// Otherwise a busy key would spend all its turns on calls that are about to expire.
func (j *job) awaitTurn() (waited bool, err error) {
	select {
	case j.cell.turn <- struct{}{}:
		return false, nil
	default:
	}
	q, left := &j.cell.queue, timeLeft(j.ctx)
	turns, halfway := q.turns.Load(), true
	q.waiting.Add(1)
	defer q.waiting.Add(-1)
	late := time.NewTimer(left / 2)
	defer late.Stop()
	for {
		select {
		case j.cell.turn <- struct{}{}:
			return true, nil
		case <-j.t.draining: // A handover waits for one handler of each key, and not for its queue.
			return true, errMoving
		case <-j.ctx.Done():
			return true, errQueued
		case <-late.C:
			moving := q.turns.Load() != turns
			// After half of its time, a job gives up only if the key is persistently overloaded, because a
			// queue that never empties only adds delay. After nine tenths it gives up in any case, unless
			// the queue is merely waiting for the shard to read or write the record.
			overloaded := halfway && moving && q.waiting.Load() > 1 && q.overloadedFor(left)
			outOfTime := !halfway && (moving || !q.loading.Load())
			if overloaded || outOfTime {
				return true, j.refuse()
			} else if halfway {
				halfway = false
				late.Reset(left / 10 * 4)
			}
		}
	}
}

// An overload is the last time that a job could not be served within its timeout.
type overload struct {
	at      time.Time
	timeout time.Duration
}

// overloadedFor reports whether the key was recently too busy for a job with about this timeout.
func (q *queue) overloadedFor(timeout time.Duration) bool {
	o := q.overload.Load()
	return o != nil && o.timeout > timeout/2 && time.Since(o.at) < timeout
}

func (j *job) noteOverload() { j.cell.queue.overload.Store(&overload{time.Now(), j.timeout}) }

func (j *job) refuse() error {
	j.noteOverload()
	bridge.Of(j.t.n).Runtime.Refusals.Add()
	return errBusy
}

func (q *queue) measure(op *operation, took time.Duration) {
	q.turns.Add(1)
	if q.costs == nil && took > 5*time.Millisecond {
		q.costs = map[*operation]time.Duration{}
	}
	if q.costs != nil {
		q.costs[op] = (3*cmp.Or(q.costs[op], took) + took) / 4
	}
}

// interrupted reports whether a handler's error is no answer, because a cancellation or a handover
// has cut the handler short. A socket's deadline can pass just before the context's timer fires.
func (j *job) interrupted(err error) bool {
	if err == nil {
		return false
	}
	canceled := j.ctx.Err() != nil || timeLeft(j.ctx) <= 0
	return canceled || j.t.hold.Check() != nil || errors.Is(err, call.ErrDraining)
}

func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return syncx.Never
}
