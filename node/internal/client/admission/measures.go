package admission

import "time"

// nearly is the share from which a delay or a cost counts as equal to another. Measurements
// and the deadlines of similar calls vary by about that much.
const nearly = 7.0 / 8

// notable is the share of a timeout from which a delay is evidence, and no longer noise.
const notable = 1.0 / 5

// missMemory is the number of timeouts for which a miss counts. Without this bound, callers that
// retry could keep a lane overloaded although all of them would meet their deadlines.
const missMemory = 10

// scale multiplies a delay or a cost. A timeout may be syncx.Never, so its factor must be below 1.
func scale[T int | time.Duration](x T, factor float64) T { return T(float64(x) * factor) }

// A miss remembers that a call could not be served within its timeout.
type miss struct {
	at      time.Time
	timeout time.Duration
}

// record replaces the miss, unless the miss is recent and covers more patient calls.
func (m *miss) record(now time.Time, timeout time.Duration) {
	// This margin is half of that of covers. The calls of a busy process arrive with ever less of their time.
	// With the whole margin, their misses would soon cover no new call.
	if !m.recent(now) || timeout > scale(m.timeout, (1+nearly)/2) {
		*m = miss{now, timeout}
	}
}

func (m *miss) recent(now time.Time) bool {
	return m.timeout > 0 && now.Sub(m.at)/missMemory < m.timeout
}

// covers reports whether the miss says anything about a call. An impatient caller's miss must not
// shorten the waits of patient callers.
func (m *miss) covers(now time.Time, timeout time.Duration) bool {
	return scale(timeout, nearly) < m.timeout && m.recent(now)
}

// A streak is a series of events without a long gap.
type streak struct{ first, last time.Time }

// extend adds an event, which begins a new streak if more than maxGap has passed since the last event.
func (s *streak) extend(now time.Time, maxGap time.Duration) {
	if now.Sub(s.last) > maxGap {
		s.first = now
	}
	s.last = now
}

func (s *streak) length() time.Duration { return s.last.Sub(s.first) }
