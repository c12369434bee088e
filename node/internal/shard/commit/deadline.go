package commit

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
)

// sharedTimerPeriod is the longest that a call waits on the shared timer.
const sharedTimerPeriod = time.Second

// sharedTimer implements the first phase of a call's wait for its operation. Nearly all calls are
// answered long before their RequestTimeout, so they share one timer, which stands in for that
// timeout and for the end of the ownership and of the node. A timer for each call, plus waiting on
// each of those channels, took up to a third of the caller's CPU time. The zero value is ready to
// use.
type sharedTimer struct {
	shared atomic.Pointer[sharedDeadline]
}

// A sharedDeadline fires at a deadline, or earlier if its ownership ends.
type sharedDeadline struct {
	at   time.Time
	done <-chan struct{}
	stop context.CancelFunc
}

// await returns the outcome of q if it arrives soon. Otherwise it returns false, at the latest when
// ctx or owning, the ownership's context, ends. The operation is then still pending, and the caller
// continues with the ordinary wait.
func (b *sharedTimer) await(ctx, owning context.Context, q Op) (r Outcome, ok bool) {
	c, ok := ctx.(*callctx.Call)
	if !ok {
		return r, false
	}
	a := b.currentDeadline(owning)
	if !c.Until.IsZero() && c.Until.Before(a.at) {
		return r, false
	}
	select {
	case r = <-q.done:
		return r, true
	case <-a.done:
	case <-c.Parent.Done():
	case <-c.HoldDone():
	}
	return r, false
}

// currentDeadline returns the shared timer, replacing it first if it has fired.
func (b *sharedTimer) currentDeadline(owning context.Context) *sharedDeadline {
	old := b.shared.Load()
	if old != nil {
		select {
		case <-old.done:
		default:
			return old
		}
	}
	at := time.Now().Add(sharedTimerPeriod)
	ctx, stop := context.WithDeadline(owning, at)
	if a := (&sharedDeadline{at, ctx.Done(), stop}); !b.shared.CompareAndSwap(old, a) {
		a.stop()
	}
	return b.shared.Load()
}
