package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// briefTime is how long a briefWait lasts at most.
const briefTime = time.Second

// briefWait is how calls wait for their operations at first. Nearly all are answered long before their RequestTimeout, so they share one alarm, which stands
// for that and for the ends of ownership and node: a timer for each, and a place in each of these channels, took up to a third of the caller's processor time. The zero value is ready.
type briefWait struct {
	shared    atomic.Pointer[alarm]
	busy      atomic.Bool                // the last entry had many operations
	companies [2]atomic.Pointer[company] // for the next entry: of calls that end with no hold, and with one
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
	if b.busy.Load() {
		b.inCompany(c, a, q)
		select {
		case r = <-q.done:
			return r, true
		default:
		}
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

// companyFrom is after how many operations in an entry those of the next one wait in company.
const companyFrom = 16

// A company is callers of one entry whose waits end with the same context and hold, as those of a service's workers do. One of them looks out for that, and the others
// wait on one channel alone, which costs less. To be let go too soon does no harm: who is not answered then waits by itself.
type company struct {
	done, held <-chan struct{}
	alarm      *alarm
	over       chan struct{} // closed when the entry is answered, or the lookout has seen an end
	once       sync.Once
}

func (x *company) part() {
	if x != nil {
		x.once.Do(func() { close(x.over) })
	}
}

// inCompany waits with others, if there are such, and no longer than q would by itself.
func (b *briefWait) inCompany(c *callCtx, a *alarm, q queuedOp) {
	done, held, of := c.of.Done(), c.held(), &b.companies[0]
	if held != nil {
		of = &b.companies[1]
	}
	x := of.Load()
	if x == nil {
		x = &company{done: done, held: held, over: make(chan struct{}), alarm: a}
		if !of.CompareAndSwap(nil, x) {
			return
		}
		defer x.part()
		if q.pending() {
			select {
			case <-x.over:
			case <-a.done:
			case <-done:
			case <-held:
			}
		}
		return
	}
	if x.done == done && x.held == held && x.alarm == a && q.pending() { // looked at after x was: so x is of its entry, or of one before
		<-x.over
	}
}

// taken is called when the operations of an entry, so many, have been taken from the queue. Call answered when they are.
func (b *briefWait) taken(ops int) (answered func()) {
	b.busy.Store(ops >= companyFrom)
	x, y := b.companies[0].Swap(nil), b.companies[1].Swap(nil)
	return func() {
		x.part()
		y.part()
	}
}
