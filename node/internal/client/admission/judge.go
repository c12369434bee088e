package admission

import "time"

const (
	// A limit also covers calls with limitReach times the timeout of the calls that missed. Patient calls
	// would otherwise fill the owner's queue, in which the others then expire.
	limitReach = 8
	// slackUse is the share of its spare time after which a call in a limited lane lets others pass.
	slackUse = 0.8
	// tolerance is the queueing delay that is acceptable even for very fast calls.
	tolerance = 25 * time.Millisecond
	// maxTarget is the share of its timeout that a call in a limited lane may spend at the owner.
	maxTarget = 0.7
	// leastPatience is the multiple of the light delay below which callers are too impatient for any limit to help.
	leastPatience = 1.25
	// fullEntry is the number of small calls in one entry of a shard's log.
	fullEntry = 1024
)

// judge applies the backlog rule to a call that has not begun. The call waits if the backlog must shrink
// first. It yields to other calls if it will probably miss its deadline. The package comment has the states.
//
// A call that passes in Queue.enqueue is never judged. The timeout comes from timeoutOf, which ignores
// MaxWait, because the rule asks whether the call can finish.
func (l *lane) judge(d *demand, now time.Time) (waits, yields bool) {
	timeout := l.timeoutOf(d, now)
	switch {
	// An empty lane would get no new sample, and the samples of a hot key say nothing about other keys.
	case l.begun() < max(l.policy.unjudged, 1), l.keys.isBystander(d.KeyHash), l.isQuiet(d.KeyHash):
	case l.limited.covers(now, timeout/limitReach):
		return l.judgeLimited(timeout, d.age(now))
	case l.backedUp.covers(now, timeout):
		return l.judgeBackedUp(d.Cost, timeout, d.age(now))
	}
	return false, false
}

// judgeLimited keeps the backlog at what the owner finishes within a target delay, and within the
// call's remaining time. The target adds enough queueing to the light delay to keep the owner at work.
func (l *lane) judgeLimited(timeout, waited time.Duration) (waits, yields bool) {
	target := max(l.unqueued(), min(l.light+scale(l.light+tolerance, l.excessFactor()), scale(timeout, maxTarget)))
	slack := timeout - min(l.newest.took, target)
	return l.begun() > l.within(min(target, timeout-waited)), waited > scale(slack, slackUse)
}

// judgeBackedUp holds back a call that would miss its deadline behind the running calls.
func (l *lane) judgeBackedUp(cost int, timeout, waited time.Duration) (waits, yields bool) {
	misses := l.begun()+cost > l.within(timeout-waited)
	// A shard also keeps half of the timeout in reserve, because other nodes add to its backlog. A handler
	// may merely be slowing down, and then needs all the calls at once that can still succeed.
	usesReserve := !l.runsHandlers() && l.begun()+cost > l.within(max(timeout/2, l.unqueued()))
	return misses || usesReserve, misses
}

// timeoutOf returns the time after which a call will probably end without an answer. That is the
// patience of the callers that cancel, if it is known.
func (l *lane) timeoutOf(d *demand, now time.Time) time.Duration {
	known := l.patience.recent(now) && l.patience.timeout > scale(l.light, leastPatience)
	// A call that has waited twice as long has a more patient caller. An ordered call cannot let others
	// pass, and would be refused on a mere guess.
	if outlasted := d.age(now)/2 > l.patience.timeout; !known || outlasted || d.Ordered {
		return d.total
	}
	return min(d.total, l.patience.timeout)
}

// wouldBeRetried reports whether a call's attempt might time out in the owner's queue. The owner would
// then get the call twice, and a batch that fits into its deadline would no longer fit.
func (l *lane) wouldBeRetried(d *demand, now time.Time) bool {
	// About one entry may always run, and it has less room for larger calls. A lane that has been calm knows
	// only a lower bound of its pace, and a burst would need several round trips to raise that.
	// Half of the attempt is left for errors of the estimate, and for the calls of other nodes.
	room := max(fullEntry/max(d.Cost, 1), l.within(max(d.Attempt/2, l.unqueued())))
	// A call with less time than an attempt is never sent again.
	return d.Attempt > 0 && d.timeLeft(now) > d.Attempt && l.begun() >= room
}
