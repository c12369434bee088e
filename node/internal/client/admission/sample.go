package admission

import (
	"math"
	"time"
)

// A sample says how long a call took behind how much work.
type sample struct {
	began         time.Time
	took, timeout time.Duration
	calls, cost   int     // that were ahead, including the call
	pace          float64 // in cost a second
	excess        float64 // the rate of arrivals, relative to the pace
	failed        bool
}

// within returns the backlog that finishes within a delay.
func (s sample) within(d time.Duration) int {
	return int(min(max(s.pace*d.Seconds(), minBacklog), math.MaxInt32))
}

// A batch has the answers that arrive within a millisecond, such as those of one entry.
type batch struct {
	at       time.Time
	answered int // the lane's total after the last of them
}

// A start is the state of a lane when a call began.
type start struct {
	shared, calls, cost        int // that ran, including the call; see Queue.sharedLocked
	offered, dropped, answered int
	batch                      *batch // nil if no other call ran
	newest                     sample
}

// observe takes a sample from a running call that has ended.
func (l *lane) observe(t *Ticket, now time.Time, answered bool) {
	if t.began.Before(l.newest.began) || l.keys.isBystander(t.key) {
		return
	}
	s := sample{began: t.began, took: max(now.Sub(t.began), 1), timeout: l.timeoutOf(t.demand, now), calls: t.start.calls, failed: !answered}
	before, worked := t.start.answered, s.took
	if b := t.start.batch; b != nil { // The owner has worked since the last batch, whose rest was not ahead.
		before = b.answered
		worked += min(t.began.Sub(b.at), s.took)
	}
	ahead := t.start.cost - (l.dropped - t.start.dropped) - (before - t.start.answered)
	if overtook := l.answered-before < ahead/4*3; overtook && answered && !l.runsHandlers {
		return
	}
	s.cost = max(ahead, t.cost)
	s.pace = float64(s.cost) / worked.Seconds()
	if answered && s.took <= 2*l.light { // Without queueing, the owner may have room for more.
		s.pace *= 1.25
	}
	s.pace = max(s.pace, t.start.newest.pace/2)
	if answered {
		s.excess = float64(l.offered-t.start.offered) / (s.pace * s.took.Seconds())
	}
	l.newest, l.prior = s, t.start.newest
	alone := t.start.cost-t.cost <= max(minBacklog, t.cost)
	switch {
	case !answered:
	case l.light == 0, s.took < l.light, alone && !l.limited.recent(now):
		l.light = s.took
	case alone: // The other nodes have a backlog too.
		l.light = max(l.light, s.took/2)
	}
}
