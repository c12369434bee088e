package admission

import (
	"container/list"
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Ticket is the place of a call in a Queue. A call that is exempt has a nil Ticket.
type Ticket struct {
	queue     *Queue
	lane      *lane
	continues bool // see Call.Continues

	demand
	found progress // of the lane at the arrival
	wake  func()   // ends the wait

	// The queue's mutex guards the fields below.
	line    *line // nil once the call has left
	element *list.Element
	began   time.Time // zero while the call waits
	start   start
}

// A demand is what a call needs, and by when.
type demand struct {
	cost    int
	ordered bool   // see Call.Ordered
	key     uint64 // see Call.KeyHash
	timeLimit
}

// Leave ends the call, and says whether it was answered. Only the first Leave has an effect.
func (t *Ticket) Leave(answered bool) {
	if t == nil {
		return
	}
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	t.leaveLocked(answered)
}

func (t *Ticket) leaveLocked(answered bool) {
	if t.line == nil {
		return
	}
	q, l, now := t.queue, t.lane, time.Now()
	expired, ran := t.timeLeft(now) <= 0, !t.began.IsZero()
	switch {
	case answered:
		l.succeed(now)
		q.flood.succeeded++
		if !t.continues {
			l.finished += int64(t.cost)
		}
		q.window.observe(now, now.Sub(t.began), t.start.shared, q.policy.least(t.cost))
		if !expired { // A stream may outlast its timeout.
			l.answer(t, now)
		}
	case expired:
		l.strained.record(now, t.timeout)
	case !ran:
		l.giveUp(now, now.Sub(t.arrived))
	}
	if ran && !answered {
		l.drop(t, now)
	}
	t.moveTo(nil)
	q.dispatchLocked(l, now)
}

// evict refuses a waiting call.
func (t *Ticket) evict() {
	t.moveTo(nil)
	t.queue.refusals.Add()
	t.wake()
}

// moveTo takes the ticket out of its line, and appends it to another line unless that is nil.
func (t *Ticket) moveTo(to *line) {
	if t.line != nil {
		t.line.tickets.Remove(t.element)
		t.count(-1)
	}
	t.line = to
	if to != nil {
		t.element = to.tickets.PushBack(t)
		t.count(1)
	}
}

func (t *Ticket) count(sign int) {
	t.line.cost += sign * t.cost
	switch t.line {
	case &t.lane.running:
		t.queue.running += sign * t.cost
	case &t.lane.waiting, &t.lane.pressed, &t.lane.late:
		t.queue.waiting += sign
	}
}

// A timeLimit is the time that a call had when it arrived.
type timeLimit struct {
	arrived time.Time
	timeout time.Duration // syncx.Never without a deadline
}

func timeLimitOf(ctx context.Context) timeLimit {
	now := time.Now()
	if deadline, ok := ctx.Deadline(); ok {
		return timeLimit{now, deadline.Sub(now)}
	}
	return timeLimit{now, syncx.Never}
}

func (c Call) timeLimit(ctx context.Context) timeLimit {
	limit := timeLimitOf(ctx)
	if c.MaxWait > 0 {
		limit.timeout = min(limit.timeout, c.MaxWait)
	}
	return limit
}

func (l timeLimit) timeLeft(now time.Time) time.Duration {
	return l.timeout - max(now.Sub(l.arrived), 0)
}
