package admission

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// minWaiters is the number of a node's waiters for one name that are never refused. The timeouts of
	// so few waiters cost the lock nothing.
	minWaiters = 16
	// lockWait is the share of its timeout for which a new waiter may have to wait during an overload.
	lockWait = 1.0 / 5
	// lockReserve is the share of its timeout that a waiter must have left at its expected turn. The
	// estimate knows nothing of the waiters of other nodes.
	lockReserve = 1.0 / 3
)

// Waiters keeps a hot lock from going to waiters whose cancellation is on its way. The waiters of all
// nodes queue in the shard, so Waiters only follows this node's part of that queue, and never changes
// its order. A holder may take any time, so only real timeouts begin an overload. The waiters count as running
// calls, because they have reached the shard.
type Waiters struct{ queue *Queue }

// NewWaiters returns the admission for the waiters of one node in one shard.
func NewWaiters(refusals *base.Refusals) Waiters {
	return Waiters{New(Policy{what: "waiters", waitsAtOwner: true}, refusals)}
}

// Check returns ErrOverloaded if a call should not join the lock's queue. If wait is positive, it
// limits the wait in addition to ctx.
func (w Waiters) Check(ctx context.Context, lock LaneID, wait time.Duration) error {
	if d := demandOf(ctx, &Call{Lane: lock, MaxWait: wait}); d.timeout > 0 && w.sheds(d) && !callctx.IsBackground(ctx) {
		return w.queue.Refuse(ctx)
	}
	return nil
}

func (w Waiters) sheds(d *demand) bool {
	w.queue.mu.Lock()
	defer w.queue.mu.Unlock()
	l := w.queue.lanes[d.Lane]
	return l != nil && l.begun() >= minWaiters && l.sheds(d, l.begun(), lockWait)
}

// Join records a waiter until leave is called. The returned context ends with ErrOverloaded as its
// cause if the waiter should withdraw. holder is the token of a current holder, or zero if none is known.
func (w Waiters) Join(ctx context.Context, lock LaneID, holder uint64) (_ context.Context, leave func(granted bool)) {
	q, d := w.queue, demandOf(ctx, &Call{Cost: 1})
	if callctx.IsBackground(ctx) {
		d.timeout = syncx.Never
	}
	ctx, cancel := context.WithCancelCause(ctx)
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.laneLocked(lock)
	if holder > l.holder { // The queue moves, even if all grants come too late for their callers.
		l.holder = holder
		l.move(time.Now())
	}
	t := q.newTicket(l, d)
	t.wake = func() { cancel(q.errRefused) }
	t.moveTo(&l.running)
	return ctx, func(granted bool) {
		cancel(nil)
		w.leave(t, granted)
	}
}

// Wasted records that the lock was granted to a waiter that had given up. The queue thus moves, even if
// the holder that Join is told of keeps its share of the lock.
func (w Waiters) Wasted(lock LaneID) {
	w.queue.mu.Lock()
	defer w.queue.mu.Unlock()
	if l := w.queue.lanes[lock]; l != nil {
		l.move(time.Now())
	}
}

func (w Waiters) leave(t *Ticket, granted bool) {
	w.queue.mu.Lock()
	defer w.queue.mu.Unlock()
	if t.line == nil {
		return
	}
	l, now := t.lane, time.Now()
	t.moveTo(nil)
	if granted {
		l.served++
		l.succeed(now)
	} else if t.timeLeft(now) <= 0 {
		l.giveUp(now, t.timeout)
		known := l.overloaded.covers(now, t.timeout)
		// One impatient waiter must not thin a queue in which all others get their turn.
		if l.givenUp >= manyGivenUp && l.expire(t, now) && !known {
			w.thinLocked(l, now)
		}
	}
	w.queue.dispatchLocked(l, now) // This forgets an empty lane once its overload has ended.
}

// thinLocked withdraws the waiters that would expire near the head of the queue. By the first
// timeout, a whole timeout's worth of them has joined.
func (w Waiters) thinLocked(l *lane, now time.Time) {
	kept := 0
	for e := l.running.tickets.Front(); e != nil && l.running.cost > minWaiters; {
		t := e.Value.(*Ticket)
		e = e.Next()
		if !l.overloaded.covers(now, t.timeout) || l.waitBehind(kept)+scale(t.timeout, lockReserve) < t.timeLeft(now) {
			kept++
			continue
		}
		t.evict()
	}
}
