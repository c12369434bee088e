package admission

import (
	"cmp"
	"container/list"
	"time"
)

// A lane has the calls with one LaneID, and exists for as long as it has any. The queue's mutex
// guards it.
type lane struct {
	id           LaneID
	runsHandlers bool
	unjudged     int // see Policy
	forecast
	backlog

	waiting line
	pressed line // waiting calls that take turns with the others, because their deadlines come first
	late    line // waiting calls that let the others pass
	running line
	overdue line // running calls that no longer count

	pressedIsNext bool
	timer         *time.Timer // set while the lane waits for time to pass
	contention    contention  // only for Updates
	holder        uint64      // only for Waiters: the token of the last known holder
}

func (l *lane) begun() int { return l.running.cost + l.overdue.cost }

func (l *lane) cost() int { return l.waiting.cost + l.pressed.cost + l.late.cost + l.begun() }

func (l *lane) hasWaiters() bool { return l.cost() > l.begun() }

// lineFor returns the line in which a newcomer waits. The later calls of a request have less time than the first.
func (l *lane) lineFor(d demand) *line {
	if first := l.waiting.first(); first != nil && !d.ordered && d.timeout < first.timeLeft(d.arrived) {
		return &l.pressed
	}
	return &l.waiting
}

// refuses reports whether a newcomer should not even wait.
func (l *lane) refuses(d demand) bool {
	now, timeout, line := d.arrived, d.timeout, l.lineFor(d)
	first := line.first()
	if first == nil {
		return false
	}
	// The margin allows for errors of the estimate. A milder overload shows in real timeouts.
	if l.measure(first.found, timeout) && l.waitBehind(line.cost)/5*4 > timeout {
		l.beginOverload(now, timeout)
		return true
	}
	return l.sheds(now, d.key, line.cost, timeout, timeout/turnWait)
}

// next returns the waiting call that should run next, or nil. In strict order, a lane that has
// fallen behind would run only calls that expire before they finish.
func (l *lane) next(now time.Time) *Ticket {
	for t := l.head(); t != nil; t = l.head() {
		_, yields := l.judge(t.demand, now)
		if !yields && !l.isLate(t, now) {
			return t
		}
		switch {
		case !t.ordered:
			t.moveTo(&l.late)
		case l.overloaded.covers(now, t.timeout), yields && t.timeLeft(now) < t.timeout/4:
			t.evict()
		default:
			return t
		}
	}
	return ticketAt(l.late.tickets.Back())
}

func (l *lane) head() *Ticket {
	if l.pressedIsNext {
		return cmp.Or(l.pressed.first(), l.waiting.first())
	}
	return cmp.Or(l.waiting.first(), l.pressed.first())
}

// A line is a list of tickets in their order of arrival.
type line struct {
	tickets list.List
	cost    int
}

func (l *line) first() *Ticket { return ticketAt(l.tickets.Front()) }

func ticketAt(e *list.Element) *Ticket {
	if e != nil {
		return e.Value.(*Ticket)
	}
	return nil
}
