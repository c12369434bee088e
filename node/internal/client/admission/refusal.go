package admission

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// A refusal is delayed, so that callers that retry at once do not spin. The pause grows with their
	// number, which keeps all of them together near 2,000 attempts a second. Otherwise 600 HTTP clients
	// can use up the processors.
	refusalPause, pausePerCaller = 20 * time.Millisecond, 500 * time.Microsecond
	maxPause                     = 300 * time.Millisecond
	// A pause costs more than the rest of a refusal. Beyond manyPauses at once, or floodPauses in a flood,
	// only one refusal in sampledPauses pauses, for sampledPause.
	manyPauses, floodPauses     = 1024, 64
	sampledPauses, sampledPause = 32, 80 * time.Millisecond
)

// Refuse counts a refusal, and returns its error after a pause.
func (q *Queue) Refuse(ctx context.Context) error {
	q.refusals.Add()
	q.flood.refused.Add(1)
	pausing := q.pausing.Load()
	pause := min(refusalPause+time.Duration(pausing)*pausePerCaller, maxPause)
	if pausing >= manyPauses || pausing >= floodPauses && q.flood.active.Load() {
		if rand.N(sampledPauses) > 0 {
			return q.errRefused
		}
		pause = sampledPause
	}
	q.pausing.Add(1)
	defer q.pausing.Add(-1)
	// The caller keeps half of its time for a fallback. The least pause of a millisecond keeps callers
	// with almost no time from spinning. A demand would make this frame too large; see demandOf.
	if deadline, ok := ctx.Deadline(); ok {
		pause = min(pause, max(time.Until(deadline)/2, time.Millisecond))
	}
	syncx.Sleep(ctx, pause)
	return q.errRefused
}

// A refusal is the error of a call that an overload has left no time.
type refusal struct {
	op, key string // see Wrap
	what    string
	cause   error // of the call's context, or nil if that has not ended
}

func (r *refusal) Error() string {
	text := prefix(r.op, r.key) + base.ErrOverloaded.Error() + ": earlier " + r.what + " from this node leave no time before the deadline"
	if r.cause != nil {
		text += ": " + r.cause.Error()
	}
	return text
}

func (r *refusal) Is(err error) bool { return err == base.ErrOverloaded || err == base.ErrNoQuorum }

func (r *refusal) Unwrap() error { return r.cause }

// IsRefusal reports whether err is a queue's own ErrOverloaded.
func IsRefusal(err error) bool {
	_, ok := err.(*refusal)
	return ok
}

// Wrap adds a call's operation to its error, and its key unless that is empty. It does not format a
// refusal yet, because that would cost more than all the rest of the refused call.
func Wrap(op, key string, err error) error {
	if r, ok := err.(*refusal); ok {
		return &refusal{op: op, key: key, what: r.what, cause: r.cause}
	}
	return fmt.Errorf("%s%w", prefix(op, key), err)
}

func prefix(op, key string) string {
	switch {
	case op == "":
		return ""
	case key == "":
		return op + ": "
	}
	return fmt.Sprintf("%s %q: ", op, key)
}
