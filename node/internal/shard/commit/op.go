package commit

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
)

// Errors of an operation that was submitted to an owner.
var (
	ErrNotOwner = errors.New("not the owner")     // the operation was not applied
	ErrMaybe    = errors.New("may be done yet")   // proposed, with an unknown outcome
	ErrFull     = errors.New("the queue is full") // the operation was not applied
)

// Op is an operation that is queued for the Raft log.
type Op struct {
	Op *fsmpb.Op
	*receipt
	size int // encoded; set by Push
}

// receipt delivers the outcome of a queued operation. It may be reused once the caller has the
// outcome.
type receipt struct {
	done  chan Outcome // buffered, so that the commit loop never waits for a caller
	state atomic.Int32
}

func newReceipt() *receipt { return &receipt{done: make(chan Outcome, 1)} }

// States of a queued operation. An operation waits until it is taken for an entry or abandoned by
// its caller, whichever comes first.
const (
	opWaiting int32 = iota
	opTaken
	opAbandoned
)

// Outcome is the result of an operation, or the reason why there is none.
type Outcome struct {
	Result *fsmpb.Result
	Err    error
}

// NewOp returns an operation that can be pushed.
func NewOp(op *fsmpb.Op) Op { return Op{Op: op, receipt: newReceipt()} }

// Wait returns the outcome of a queued operation. It abandons the operation when ctx ends or the
// channel, which may be nil, is closed. An operation that is abandoned before it was taken for an
// entry is never applied.
func (q Op) Wait(ctx context.Context, stop <-chan struct{}) (*fsmpb.Result, error) {
	select {
	case r := <-q.done: // This is the usual case for most operations of a batch.
		return r.Result, r.Err
	default:
	}
	cause := base.ErrLost
	ended := callctx.EndsOf(ctx)
	defer ended.Stop()
	select {
	case r := <-q.done:
		return r.Result, r.Err
	case <-stop:
		select {
		case r := <-q.done: // Prefer an outcome that arrived first.
			return r.Result, r.Err
		default:
		}
	case <-ended.Parent:
		cause = context.Cause(ctx)
	case <-ended.Node:
		cause = context.Cause(ctx)
	case <-ended.Hold:
		cause = context.Cause(ctx)
	case <-ended.Timeout:
		cause = context.Cause(ctx)
	}
	if q.Abandon() {
		return nil, errors.Join(ErrNotOwner, cause)
	}
	return nil, errors.Join(ErrMaybe, cause)
}

// Abandon withdraws the operation. It returns false if the operation was taken for an entry.
func (q Op) Abandon() bool { return q.state.CompareAndSwap(opWaiting, opAbandoned) }

// Answered reports whether the operation has an outcome by the time that stop is closed. It leaves
// the outcome to Wait, and does not abandon the operation.
func (q Op) Answered(stop <-chan struct{}) bool {
	if len(q.done) > 0 {
		return true
	}
	select {
	case r := <-q.done:
		q.done <- r
		return true
	case <-stop:
		return false
	}
}

// Answer delivers an outcome to each operation.
func Answer(ops []Op, f func(i int) Outcome) {
	for i := range ops {
		ops[i].Answer(f(i))
	}
}

// Answer delivers the outcome of the operation. It never blocks, and must be called only once.
func (q Op) Answer(out Outcome) { q.done <- out }
