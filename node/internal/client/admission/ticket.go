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
	cost      int
	continues bool // see Call.Continues
	ordered   bool // see Call.Ordered

	timeLimit
	found progress // of the lane at the arrival
	wake  func()   // ends the wait

	// The queue's mutex guards the fields below.
	line    *line // nil once the call has left
	element *list.Element
	began   time.Time // zero while the call waits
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
	if answered {
		l.succeed(now)
		q.flood.succeeded++
		l.answers.add(t, now, q.policy.patience)
		if !t.continues {
			l.finished += int64(t.cost)
		}
		q.window.round.busy = q.window.round.busy || q.scheduler.busy(now)
		q.window.observe(q.policy, now, now.Sub(t.began), t.cost)
	} else if t.timeLeft(now) <= 0 {
		l.strained.record(now, t.timeout)
		q.window.wasEmpty = false // The next success may show an outage rather than a distance.
		if l.answers.late >= queueingAnswers {
			l.timeouts.add(1)
		}
	} else if t.began.IsZero() || t.began.Sub(t.arrived) > now.Sub(t.began) { // The call has mostly waited.
		l.giveUp(now.Sub(t.arrived))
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
	case &t.lane.waiting, &t.lane.late:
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
