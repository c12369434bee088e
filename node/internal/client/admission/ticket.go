package admission

import (
	"container/list"
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Ticket is the place of a call in a Queue. A call that is exempt has a nil Ticket.
type Ticket struct {
	queue *Queue
	lane  *lane
	found progress // of the lane at the arrival
	wake  func()   // ends the wait

	// The queue's mutex guards the fields below.
	demand
	line    *line // nil once the call has left
	element *list.Element
	began   time.Time // zero while the call waits
	start   start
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
		if !t.Continues { // Only the first page of a listing has a place in the line.
			l.finished += t.Cost
		}
		q.window.observe(now, now.Sub(t.began), t.start.shared, q.policy.least(t.Cost))
		l.answer(t, now)
	case !ran && !expired && l.cancellationsPersist(t, now):
		l.giveUp(now, t.age(now))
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

// count adds the ticket to the sums over its line, or subtracts it if sign is -1.
func (t *Ticket) count(sign int) {
	l := t.lane
	t.line.cost += sign * t.Cost
	if t.line == &l.running {
		t.queue.running += sign * t.Cost
	}
	if t.line != &l.running && t.line != &l.overdue {
		t.queue.waiting += sign
	} else if l.runsHandlers() {
		l.squares += 2*sign*l.byKey[t.KeyHash] + 1 // (n±1)² = n² ± 2n + 1
		l.byKey[t.KeyHash] += sign
		if l.byKey[t.KeyHash] == 0 {
			delete(l.byKey, t.KeyHash)
		}
	}
}

// A demand is a call with the time that it had when it arrived.
type demand struct {
	Call
	arrived time.Time
	total   time.Duration // for the wait and the run, or syncx.Never without a deadline
	timeout time.Duration // total, but at most MaxWait until the call begins
}

// demandOf is small enough to be inlined, so the demand stays in its caller's frame and is never copied.
//
// A refused call usually runs on a new goroutine. A few copies on its path make that goroutine's stack grow,
// which costs more than the rest of the refusal. Twice the peak rate of empty calls then starves a process.
func demandOf(ctx context.Context, c *Call) *demand { return arrive(ctx, &demand{Call: *c}) }

// arrive sets the times of a new demand, and returns that demand.
func arrive(ctx context.Context, d *demand) *demand {
	d.arrived = time.Now()
	d.total = syncx.Never
	if deadline, ok := ctx.Deadline(); ok {
		d.total = deadline.Sub(d.arrived)
	}
	d.timeout = d.total
	if d.MaxWait > 0 {
		d.timeout = min(d.total, d.MaxWait)
	}
	return d
}

// age returns the time since the call's arrival.
func (d *demand) age(now time.Time) time.Duration { return max(now.Sub(d.arrived), 0) }

func (d *demand) timeLeft(now time.Time) time.Duration { return d.timeout - d.age(now) }
