package admission

import "time"

const (
	// longGap is the time without a success from which a lane may be stalled.
	longGap = 50 * time.Millisecond
	// missMemory is the number of timeouts for which a miss counts. Without this bound, callers that
	// retry could keep a lane overloaded although all of them would meet their deadlines.
	missMemory = 10
	// overloadWait divides a timeout into the longest wait during an overload.
	overloadWait = 5
	// manyFailures is the lead of timeouts over successes from which most calls fail.
	manyFailures = 32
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
	succeeded bool
	movedAt   time.Time     // until when the time is counted
	sample    progress      // at the last measurement
	usualGap  time.Duration // how much of a long gap counts as moving
	unitTime  time.Duration // the wait for each unit of cost ahead, as last measured

	strained, overloaded miss
	failures             int // the lead of recent timeouts over successes, up to twice manyFailures
	refusedAt            time.Time

	// These fields find a key with a majority of the newcomers, by the Boyer-Moore vote.
	leadingKey uint64
	lead       int
}

// succeed records a success. A single long gap is a stall, but repeated gaps are the lane's pace.
func (f *forecast) succeed(now time.Time) {
	switch gap := now.Sub(f.movedAt); {
	case !f.succeeded:
	case gap < longGap:
		f.moving += gap
		f.usualGap = max(f.usualGap-gap, 0)
	default:
		f.moving += min(gap, f.usualGap)
		f.usualGap = 2 * gap
	}
	f.succeeded, f.movedAt = true, now
	f.failures = max(f.failures-1, 0)
	if f.overloaded.recent(now) {
		f.measure(f.sample, f.overloaded.timeout)
	}
}

// flooded counts the time that newcomers have taken from the lane's calls, up to the given cost. An
// overload lasts for as long as such a flood.
func (f *forecast) flooded(now time.Time, cost time.Duration) {
	uncounted := min(max(now.Sub(f.movedAt), 0), 4*longGap)
	cost = min(cost, uncounted)
	f.moving += cost
	f.movedAt = now.Add(cost - uncounted)
	if f.overloaded.recent(now) {
		f.overloaded.at = now
	}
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
	f.overloaded.record(now, timeout)
	f.refusedAt = now
}

// lingers reports whether an overload outlasts an empty lane. Calls arrive in bunches, so
// a lane is often empty for a moment.
func (f *forecast) lingers(now time.Time) bool {
	return now.Sub(f.refusedAt) < min(f.overloaded.timeout/2, time.Second)
}

func (f *forecast) vote(key uint64) {
	switch {
	case key == f.leadingKey:
		f.lead = min(f.lead+1, 4*hotLead)
	case f.lead > 0:
		f.lead--
	default:
		f.leadingKey = key
	}
}

// sheds reports whether an overloaded lane refuses a newcomer in order to keep its waits short.
func (f *forecast) sheds(now time.Time, key uint64, ahead int, timeout time.Duration) bool {
	bystander := f.lead >= hotLead && key != f.leadingKey
	if bystander || !f.overloaded.covers(now, timeout) || f.waitBehind(ahead) <= timeout/overloadWait {
		return false
	}
	f.refusedAt = now
	return true
}

// A miss remembers that a call could not be served within its timeout.
type miss struct {
	at      time.Time
	timeout time.Duration
}

func (m *miss) record(now time.Time, timeout time.Duration) {
	if !m.recent(now) || timeout > m.timeout/2 {
		*m = miss{now, timeout}
	}
}

func (m *miss) recent(now time.Time) bool {
	return m.timeout > 0 && now.Sub(m.at)/missMemory < m.timeout
}

// covers reports whether the miss says anything about a call. An impatient caller's miss must not
// shorten the waits of patient callers.
func (m *miss) covers(now time.Time, timeout time.Duration) bool {
	return timeout/2 < m.timeout && m.recent(now)
}
