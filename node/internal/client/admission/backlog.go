package admission

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	minBacklog  = 8                     // the cost that a lane may run at any delay
	minEvidence = 16                    // the number of running calls from which their delay shows a trend
	tolerance   = 25 * time.Millisecond // the queueing delay that is acceptable even for very fast calls
)

// A backlog describes a lane's running calls. They queue up at their owner, which cannot refuse them.
type backlog struct {
	newest, prior              sample           // the last call to begin that has ended, and the newest when that call began
	light                      time.Duration    // the delay without a backlog
	jumped                     time.Time        // when the delay last rose far more than the backlog
	offered, dropped, answered int              // the cost of all calls that have arrived, failed and succeeded
	batch                      *batch           // the latest
	delays                     [8]time.Duration // of the latest answers
	backedUp                   miss
}

// answer records a running call that has succeeded. The lane keeps its state while calls wait.
func (l *lane) answer(t *Ticket, now time.Time) {
	l.answered += t.cost
	l.observe(t, now, true)
	copy(l.delays[1:], l.delays[:])
	l.delays[0] = now.Sub(t.began)
	if l.batch == nil || now.Sub(l.batch.at) > time.Millisecond {
		l.batch = &batch{at: now}
	}
	l.batch.answered = l.answered
	if l.hasWaiters() && l.limited.recent(now) && l.begun() > 2*minBacklog {
		l.limited.at = now
	}
	if l.hasWaiters() && l.queues(l.newest.timeout) {
		l.backedUp.record(now, l.newest.timeout)
	}
}

// queues reports whether a backlog has slowed the last two samples. A stall slows only one.
func (b *backlog) queues(timeout time.Duration) bool {
	return b.newest.took > b.light+timeout/5 && min(b.newest.took, b.prior.took) > b.light/2*3
}

// drop records a running call that has ended without an answer. Long polls do that by design, so a
// handler's call counts only if the answers have slowed down too, and all alike, as they do in a queue.
func (l *lane) drop(t *Ticket, now time.Time) {
	l.dropped += t.cost
	ran, lasted := now.Sub(t.began), now.Sub(t.arrived)
	fastest, slowest := slices.Min(l.delays[:]), slices.Max(l.delays[:])
	answersWereLate := fastest > ran/2 && (!l.runsHandlers || fastest >= slowest/4*3)
	hadEnoughTime := ran >= l.newest.took/8*7 && (answersWereLate || !l.runsHandlers)
	if t.timeLeft(now) > 0 && (hadEnoughTime || ran < lasted/2) {
		l.giveUp(now, lasted)
	}
	dropped, answered := l.dropped-t.start.dropped, l.answered-t.start.answered
	// A long call sees many more calls end than were ahead.
	mostFailed := dropped > max(t.start.cost*3/5, answered*3/2, minBacklog*t.cost)
	if !hadEnoughTime || !mostFailed {
		return
	}
	l.backedUp.record(now, lasted)
	if answersWereLate {
		l.light = min(l.light, ran/2) // The lane may have begun behind the backlog of other nodes.
		l.limited.record(now, lasted)
	}
	l.observe(t, now, false)
}

// predict precedes each arrival, and continues the trend for three more delays. More running calls alone
// are only a higher load, and a longer delay alone is only a slower disk, network or handler.
func (l *lane) predict(now time.Time) {
	n := l.newest
	if l.prior.took == 0 || n.began.Before(l.jumped) {
		return
	}
	rise, backlogRise := float64(n.took)/float64(l.prior.took), float64(n.cost)/float64(l.prior.cost)
	if rise > 2*max(backlogRise, 1) {
		l.jumped = now
		if !l.backedUp.recent(now) {
			l.light = min(n.took, n.timeout/2)
		}
		return
	}
	growth := min(float64(l.begun())/float64(n.cost), rise, backlogRise)
	forecast := float64(n.took) * growth * growth * growth
	if n.calls >= minEvidence && n.took > l.light/2*3 && forecast > float64(n.timeout) {
		l.backedUp.record(now, n.timeout)
	}
	if t := cmp.Or(l.waiting.first(), l.late.first()); t != nil && l.showsOverload(t, now) {
		l.unitTime = time.Duration(float64(time.Second) / n.pace)
		l.beginOverload(now, l.timeoutOf(t.demand, now))
	}
}

// showsOverload reports whether the backlog has held up a call for long, and leaves no time for all calls.
func (l *lane) showsOverload(t *Ticket, now time.Time) bool {
	timeout := l.timeoutOf(t.demand, now)
	heldUp := now.Sub(t.arrived) >= timeout/5 && l.backedUp.covers(now, timeout) && l.queues(timeout)
	if !heldUp || l.overloaded.covers(now, timeout) {
		return false
	}
	_, yields := l.judge(t.demand, now)
	crowdsOutOthers := l.overloaded.covers(now, timeout/2)
	return yields || crowdsOutOthers || l.cost()/9*8 > l.newest.within(timeout)
}

// target returns the delay that a limited lane aims for. It rises with the share of the calls that the
// node must refuse, so that no node starves. A write may always wait for one entry before its own.
func (b *backlog) target(timeout time.Duration) time.Duration {
	excess := max(b.newest.excess, 1)
	queueing := time.Duration(float64(b.light+tolerance) * math.Sqrt(excess))
	longest := time.Duration(float64(timeout) * (0.85 - 0.25/excess))
	return min(max(min(b.light+queueing, longest), 2*b.light), timeout)
}

// judge reports whether a call must wait for the backlog to shrink, and whether it should let others pass.
func (l *lane) judge(d demand, now time.Time) (waits, yields bool) {
	timeout, waited := l.timeoutOf(d, now), now.Sub(d.arrived)
	left, n := timeout-waited, l.newest
	switch {
	case l.begun() < l.unjudged, l.keys.isBystander(d.key):
	case l.limited.covers(now, timeout/8): // Patient calls would otherwise fill the owner's queue.
		target := l.target(timeout)
		full := l.begun() > n.within(min(target, max(left/8*7, min(left, 2*l.light))))
		if n.failed {
			return full, waited > timeout/8
		}
		slack := timeout - min(n.took, target)
		return full || waited > slack, waited > slack/5*4
	case l.backedUp.covers(now, timeout) && l.runsHandlers: // The handler may merely be slowing down.
		full := l.begun()+d.cost > n.within(left)
		return full, full
	case l.backedUp.covers(now, timeout):
		room := n.within(max(timeout/2, 2*l.light, min(n.took/8*9, timeout/10*7)))
		// A write ends with its entry, which also has the calls that begin just after the write.
		yields = max(l.begun()+d.cost, min(l.cost()-l.late.cost, room)) > n.within(left)
		return l.begun()+d.cost > min(room, n.within(left)), yields
	}
	return false, false
}

// timeoutOf returns the time after which a call will probably end without an answer. The patience of other
// callers says nothing about a call that has outlasted it, or that cannot let others pass.
func (l *lane) timeoutOf(d demand, now time.Time) time.Duration {
	patience := l.patience.timeout
	if d.ordered || !l.patience.recent(now) || patience <= l.light/4*5 || now.Sub(d.arrived) > 2*patience {
		return d.timeout
	}
	return min(d.timeout, patience)
}
