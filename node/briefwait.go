package node

import (
	"context"
	"sync/atomic"
	"time"
)

// briefTime is the longest that a call waits on the shared timer.
const briefTime = time.Second

// briefWait implements the first phase of a call's wait for its operation. Nearly all calls are
// answered long before their RequestTimeout, so they share one timer, which stands in for that
// timeout and for the end of the ownership and of the node. A timer for each call, plus waiting on
// each of those channels, took up to a third of the caller's CPU time. The zero value is ready to
// use.
type briefWait struct {
	shared atomic.Pointer[alarm]
}

// An alarm fires at a deadline, or earlier if its ownership ends.
type alarm struct {
	at   time.Time
	done <-chan struct{}
	stop context.CancelFunc
}

// await returns the outcome of q if it arrives soon. Otherwise it returns false, at the latest when
// ctx or owning, the ownership's context, ends. The operation is then still pending, and the caller
// continues with the ordinary wait.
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

// alarm returns the shared timer, replacing it first if it has fired.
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
