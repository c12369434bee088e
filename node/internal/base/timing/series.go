package timing

import (
	"slices"
	"time"
)

const (
	// Memory is how long a measured delay counts.
	Memory = 5 * time.Minute
	// burst is the longest run of waits that is one incident, such as the start of a process.
	burst = 10 * time.Second
	// settleTime is how long a lower delay must last before the timeouts follow it.
	settleTime = time.Minute
)

// A Series has the recent measurements of one source of delay. The zero value is empty.
type Series struct {
	waits       []wait    // oldest first
	began, last time.Time // the first and the latest wait since the series was empty
}

type wait struct {
	end    time.Time
	took   time.Duration
	beaten int // number of later waits that were at least as long
}

// Add records a wait that lasted for span, has ended at now, and delays a step of the protocol by
// took. Waits that overlap are one incident.
func (s *Series) Add(now time.Time, span, took time.Duration) {
	if took <= Negligible {
		return
	}
	if now.Sub(s.last) > Memory {
		s.began = now
	}
	s.last = now
	counted := time.Duration(0)
	if last := len(s.waits) - 1; last >= 0 && now.Add(-span).Before(s.waits[last].end) {
		counted = s.waits[last].took
		if took <= counted {
			return
		}
		s.waits = s.waits[:last]
	}
	for i := range s.waits {
		if w := &s.waits[i]; w.took > counted && w.took <= took {
			w.beaten++
		}
	}
	s.waits = slices.DeleteFunc(s.waits, func(w wait) bool { return w.beaten >= 2 || now.Sub(w.end) > Memory })
	s.waits = append(s.waits, wait{end: now, took: took})
}

// Recurring returns the longest wait that has occurred twice within Memory. A single incident
// therefore raises no timeout, and a single burst counts only until shortly after its end.
func (s *Series) Recurring(now time.Time) time.Duration {
	var first, second time.Duration
	for _, w := range s.waits {
		if now.Sub(w.end) <= Memory {
			first, second = max(first, w.took), max(second, min(first, w.took))
		}
	}
	if s.last.Sub(s.began) < burst && now.Sub(s.last) > burst/2+first {
		return 0
	}
	return second
}

// A Damper follows a rising delay at once, and a falling delay only once it has stayed at half or
// less for a while. The zero value is calm.
type Damper struct {
	current  Delay
	neededAt time.Time // when more than half of current was last measured
}

// Follow returns the delay to act on, given the delay that is measured at now.
func (d *Damper) Follow(now time.Time, measured Delay) Delay {
	switch {
	case measured.Length >= d.current.Length:
		d.current, d.neededAt = measured, now
	case measured.Length > d.current.Length/2:
		d.neededAt = now
	case now.Sub(d.neededAt) >= settleTime:
		d.current, d.neededAt = measured, now
	}
	return d.current
}
