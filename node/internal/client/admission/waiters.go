package admission

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// minWaiters is the number of a node's waiters for one name that are never refused. The timeouts of
// so few waiters cost the lock nothing.
const minWaiters = 16

// Waiters keeps a hot lock from going to waiters whose cancellation is on its way. The waiters of all
// nodes queue in the shard, so Waiters only follows this node's part of that queue, and never changes
// its order. A holder may take any time, so only real timeouts begin an overload.
type Waiters struct{ queue *Queue }

// NewWaiters returns the admission for the waiters of one node in one shard.
func NewWaiters(refusals *base.Refusals) Waiters {
	return Waiters{New(Policy{what: "waiters"}, refusals)}
}

// Check returns ErrOverloaded if a call should not join the lock's queue. If wait is positive, it
// limits the wait in addition to ctx.
func (w Waiters) Check(ctx context.Context, lock LaneID, wait time.Duration) error {
	timeout := timeLimitOf(ctx).timeout
	if wait > 0 {
		timeout = min(timeout, wait)
	}
	if timeout > 0 && w.sheds(lock, timeout) && !callctx.IsBackground(ctx) {
		return w.queue.Refuse(ctx)
	}
	return nil
}

func (w Waiters) sheds(lock LaneID, timeout time.Duration) bool {
	w.queue.mu.Lock()
	defer w.queue.mu.Unlock()
	l := w.queue.lanes[lock]
	if l == nil || l.waiting.cost < minWaiters {
		return false
	}
	return l.sheds(time.Now(), 0, l.waiting.cost, timeout, timeout/lockWait)
}

// Join records a waiter until leave is called. The returned context ends with ErrOverloaded as its
// cause if the waiter should withdraw. holder is the token of a current holder, or zero if none is known.
func (w Waiters) Join(ctx context.Context, lock LaneID, holder uint64) (_ context.Context, leave func(granted bool)) {
	q, limit := w.queue, timeLimitOf(ctx)
	if callctx.IsBackground(ctx) {
		limit.timeout = syncx.Never
	}
	ctx, cancel := context.WithCancelCause(ctx)
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.laneLocked(lock)
	if holder > l.holder { // The queue moves, even if all grants come too late for their callers.
		l.holder = holder
		l.move(time.Now())
	}
	t := q.newTicket(l, demand{cost: 1, timeLimit: limit})
	t.wake = func() { cancel(q.errRefused) }
	t.moveTo(&l.waiting)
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
		if l.givenUp.many() && l.expire(t, now) && !known {
			w.thinLocked(l, now)
		}
	}
	w.queue.forgetIfCalmLocked(l, now)
}

// forgetIfCalmLocked deletes a lane without waiters, once its overload has ended.
func (q *Queue) forgetIfCalmLocked(l *lane, now time.Time) {
	switch {
	case l.hasWaiters():
	case l.lingers(now):
		q.revisitLocked(l, (*Queue).forgetIfCalmLocked)
	default:
		delete(q.lanes, l.id)
	}
}

// thinLocked withdraws the waiters that would expire near the head of the queue. By the first
// timeout, a whole timeout's worth of them has joined.
func (w Waiters) thinLocked(l *lane, now time.Time) {
	kept := 0
	for e := l.waiting.tickets.Front(); e != nil && l.waiting.cost > minWaiters; {
		t := e.Value.(*Ticket)
		e = e.Next()
		if !l.overloaded.covers(now, t.timeout) || l.waitBehind(kept)+t.timeout/3 < t.timeLeft(now) {
			kept++
			continue
		}
		t.evict()
	}
}
