package admission

import (
	"container/list"
	"time"
)

// A lane has the calls with one LaneID, and exists for as long as it has any. The queue's mutex
// guards it.
type lane struct {
	id LaneID
	forecast
	answers answers

	waiting line
	late    line // waiting calls that let the others pass
	running line
	overdue line // running calls that no longer count

	timer      *time.Timer // set while the lane waits for time to pass
	contention contention  // only for Updates
	holder     uint64      // only for Waiters: the token of the last known holder
}

func (l *lane) cost() int { return l.waiting.cost + l.late.cost + l.running.cost + l.overdue.cost }

func (l *lane) hasWaiters() bool { return l.waiting.cost+l.late.cost > 0 }

// refuses reports whether a newcomer should not even wait.
func (l *lane) refuses(now time.Time, key uint64, timeout time.Duration) bool {
	first := l.waiting.first()
	if first == nil {
		return false
	}
	// The margin allows for errors of the estimate. A milder overload shows in real timeouts.
	if l.measure(first.found, timeout) && l.waitBehind(l.waiting.cost)/5*4 > timeout {
		l.beginOverload(now, timeout)
		return true
	}
	return l.sheds(now, key, l.waiting.cost, timeout)
}

// next returns the waiting call that should run next, or nil. In strict order, a lane that has
// fallen behind would run only calls that expire before they finish.
func (l *lane) next(now time.Time) *Ticket {
	for t := l.waiting.first(); t != nil; t = l.waiting.first() {
		if !l.isLate(t, now) {
			return t
		}
		switch {
		case !t.ordered:
			t.moveTo(&l.late)
		case l.overloaded.covers(now, t.timeout):
			t.evict()
		default:
			return t
		}
	}
	return l.late.first()
}

// A line is a list of tickets in their order of arrival.
type line struct {
	tickets list.List
	cost    int
}

func (l *line) first() *Ticket {
	if e := l.tickets.Front(); e != nil {
		return e.Value.(*Ticket)
	}
	return nil
}
