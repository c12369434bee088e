package admission

import (
	"cmp"
	"time"
)

const (
	// longGap is the time without a success from which a lane may be stalled.
	longGap = 50 * time.Millisecond
	// missMemory is the number of timeouts for which a miss counts. Without this bound, callers that
	// retry could keep a lane overloaded although all of them would meet their deadlines.
	missMemory = 10
	// These divide a timeout into the longest wait during an overload, for a turn and for a lock.
	turnWait, lockWait = 8, 5
	// hotLead is the lead over all other keys from which a key is hot.
	hotLead = 8
)

// progress is what a lane has achieved since it was created.
type progress struct {
	moving time.Duration // the time during which calls succeeded
	// The cost of the calls that got their turn after a wait, and of those that succeeded. The first
	// understates the pace while the limit shrinks, and the second while it grows.
	served, finished int64
}

// A forecast estimates the wait in a lane.
type forecast struct {
	progress
	movedAt  time.Time     // of the last progress
	sample   progress      // at the last measurement
	usualGap lowest        // how much of a long gap counts as moving
	unitTime time.Duration // the wait for each unit of cost ahead, as last measured

	strained, limited, overloaded miss
	refusedAt                     time.Time

	givenUp      failures
	givenUpAfter time.Duration // a moving average
	patience     miss
	keys         keyVote
}

// move records a sign of progress. Two long gaps may be stalls, but further gaps are the lane's pace.
func (f *forecast) move(now time.Time) {
	switch gap := now.Sub(f.movedAt); {
	case f.movedAt.IsZero():
	case gap < longGap:
		f.moving += gap
		f.usualGap = lowest{max(f.usualGap[0]-gap, 0), max(f.usualGap[1]-gap, 0)}
	default:
		f.moving += min(gap, f.usualGap.get())
		f.usualGap.add(2 * gap)
	}
	f.movedAt = now
}

// succeed records a success.
func (f *forecast) succeed(now time.Time) {
	f.move(now)
	f.givenUp.add(-1)
	if f.overloaded.recent(now) {
		f.measure(f.sample, f.overloaded.timeout)
	}
}

// giveUp records that a caller has ended its wait. These count as many from a fifth of all calls on.
func (f *forecast) giveUp(now time.Time, waited time.Duration) {
	f.givenUp.add(4)
	f.givenUpAfter = (7*cmp.Or(f.givenUpAfter, waited) + waited) / 8
	if f.givenUp.many() {
		f.patience = miss{now, f.givenUpAfter}
	}
}

// isLate reports whether a call should let the others pass. The timeout of an HTTP client is no deadline,
// and shows only in cancellations.
func (f *forecast) isLate(t *Ticket, now time.Time) bool {
	waited := now.Sub(t.arrived)
	if f.givenUp.many() && !t.ordered && waited > f.givenUpAfter/2 {
		return true
	}
	return f.strained.covers(now, t.timeout) && waited >= t.timeout/2
}

// measure updates the pace from the progress since an earlier time. It returns false if that is too
// little evidence for a call with the given timeout.
func (f *forecast) measure(since progress, timeout time.Duration) bool {
	moving, served := f.moving-since.moving, max(f.served-since.served, f.finished-since.finished)
	if moving < timeout/5 {
		return false
	}
	f.unitTime = moving / time.Duration(max(served, 1))
	f.sample = f.progress
	return true
}

func (f *forecast) waitBehind(cost int) time.Duration { return time.Duration(cost) * f.unitTime }

// expire records that a call has waited until its deadline, and reports whether overload is the cause.
func (f *forecast) expire(t *Ticket, now time.Time) bool {
	f.strained.record(now, t.timeout)
	if t.timeout <= 0 || f.moving-t.found.moving < t.timeout/2 {
		return false
	}
	f.measure(t.found, t.timeout)
	f.beginOverload(now, t.timeout)
	return true
}

func (f *forecast) beginOverload(now time.Time, timeout time.Duration) {
	f.strained.record(now, timeout)
	f.limited.record(now, timeout)
	f.overloaded.record(now, timeout)
	f.refusedAt = now
}

// lingers reports whether an overload outlasts an empty lane. Calls arrive in bunches, so
// a lane is often empty for a moment.
func (f *forecast) lingers(now time.Time) bool {
	return now.Sub(f.refusedAt) < min(f.overloaded.timeout/2, time.Second)
}

// sheds reports whether an overloaded lane refuses a newcomer in order to keep its waits short.
func (f *forecast) sheds(now time.Time, key uint64, ahead int, timeout, longest time.Duration) bool {
	if f.keys.isBystander(key) || !f.overloaded.covers(now, timeout) || f.waitBehind(ahead) <= longest {
		return false
	}
	f.refusedAt = now
	return true
}

// lowest has the last two measurements. The lower counts, because the other may include a failover.
type lowest [2]time.Duration

func (l *lowest) add(d time.Duration) { *l = lowest{d, l[0]} }
func (l *lowest) get() time.Duration  { return min(l[0], l[1]) }

// failures is the recent lead of some kind of failure over successes.
type failures int

const manyFailures = 32

func (f *failures) add(n failures) { *f = min(max(*f+n, 0), 2*manyFailures) }
func (f *failures) many() bool     { return *f >= manyFailures }

// A miss remembers that a call could not be served within its timeout.
type miss struct {
	at      time.Time
	timeout time.Duration
}

func (m *miss) record(now time.Time, timeout time.Duration) {
	if !m.recent(now) || timeout > m.timeout-m.timeout/16 {
		*m = miss{now, timeout}
	}
}

func (m *miss) recent(now time.Time) bool {
	return m.timeout > 0 && now.Sub(m.at)/missMemory < m.timeout
}

// covers reports whether the miss says anything about a call. An impatient caller's miss must not
// shorten the waits of patient callers.
func (m *miss) covers(now time.Time, timeout time.Duration) bool {
	return timeout-timeout/8 < m.timeout && m.recent(now)
}

// A keyVote finds a key with a majority of the calls that begin, by the Boyer-Moore vote.
type keyVote struct {
	leader uint64
	lead   int
}

func (v *keyVote) vote(key uint64) {
	switch {
	case key == v.leader:
		v.lead = min(v.lead+1, 4*hotLead)
	case v.lead > 0:
		v.lead--
	default:
		v.leader = key
	}
}

// isBystander reports whether another key is hot.
func (v *keyVote) isBystander(key uint64) bool { return v.lead >= hotLead && key != v.leader }
