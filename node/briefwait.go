package node

import (
	"context"
	"sync/atomic"
	"time"
)

// briefTime is how long a briefWait lasts at most.
const briefTime = time.Second

// briefWait is how calls wait for their operations at first. Nearly all are answered long before their RequestTimeout, so they share one alarm, which stands
// for that and for the ends of ownership and node: a timer for each, and a place in each of these channels, took up to a third of the caller's processor time. The zero value is ready.
type briefWait struct {
	shared atomic.Pointer[alarm]
}

// An alarm ends at a time, or before that with an ownership.
type alarm struct {
	at   time.Time
	done <-chan struct{}
	stop context.CancelFunc
}

// await returns what became of q, if that is known soon. It returns false at the latest when ctx ends or owning, the context of the ownership; then nothing is
// given up yet, and the caller goes on with queuedOp.wait.
func (b *briefWait) await(ctx, owning context.Context, q queuedOp) (r opOutcome, ok bool) {
	c, ok := ctx.(*callCtx)
	if !ok {
		return r, false
	}
	a := b.alarm(owning)
	if !c.until.IsZero() && c.until.Before(a.at) {
		return r, false
	}
	select {
	case r = <-q.done:
		return r, true
	case <-a.done:
	case <-c.of.Done():
	case <-c.held():
	}
	return r, false
}

// alarm is the shared one, or a new one if that has ended.
func (b *briefWait) alarm(owning context.Context) *alarm {
	old := b.shared.Load()
	if old != nil {
		select {
		case <-old.done:
		default:
			return old
		}
	}
	at := time.Now().Add(briefTime)
	ctx, stop := context.WithDeadline(owning, at)
	if a := (&alarm{at, ctx.Done(), stop}); !b.shared.CompareAndSwap(old, a) {
		a.stop()
	}
	return b.shared.Load()
}
