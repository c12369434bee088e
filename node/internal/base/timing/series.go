package timing

import (
	"slices"
	"time"
)

const (
	// Memory is the longest time for which a measured delay counts.
	Memory = 5 * time.Minute
	// linger is how long a delay that has never returned counts after its end. It is short, so that
	// nodes that are slow at different times do not look like a slow quorum.
	linger = 5 * time.Second
	// firstReturn limits how much longer a delay counts after it has returned only once.
	firstReturn = 15 * time.Second
	// settleTime is how long a lower delay must last before the timeouts follow it.
	settleTime = 40 * time.Second
)

// A Series has the recent measurements of one source of delay. Each step of the scale has its own
// history, so short waits do not keep a long wait alive. The zero value is empty.
type Series struct{ steps []waits }

// waits is the history of the waits that reached one step of the scale.
type waits struct {
	end              time.Time // of the latest wait
	latest, previous time.Duration
	gaps             []gap // within Memory
}

// A gap is a calm time after which the waits returned.
type gap struct {
	end    time.Time
	length time.Duration
}

// Add records a wait that lasted for span, has ended at now, and delays a step of the protocol by
// took. Waits that overlap are one incident.
func (s *Series) Add(now time.Time, span, took time.Duration) {
	for step := range int(Delay{Length: took}.Code() >> 3) {
		if step == len(s.steps) {
			s.steps = append(s.steps, waits{})
		}
		s.steps[step].add(now, span, took)
	}
}

func (w *waits) add(now time.Time, span, took time.Duration) {
	switch calm := now.Add(-span).Sub(w.end); {
	case calm > Memory:
		*w = waits{latest: took}
	case calm < 0 && took <= w.latest:
		return
	case calm < 0:
		w.latest = took
	default:
		w.previous, w.latest = w.latest, took
		w.gaps = slices.DeleteFunc(w.gaps, func(g gap) bool { return now.Sub(g.end) > Memory })
		if calm >= time.Second {
			w.gaps = append(w.gaps, gap{now, calm})
		}
	}
	w.end = now
}

// Recurring returns the longest wait that has occurred twice and is still to be expected. A single
// incident therefore raises no timeout.
func (s *Series) Recurring(now time.Time) (longest time.Duration) {
	for _, w := range s.steps {
		longest = max(longest, w.recurring(now))
	}
	return longest
}

// ForgetAbove stops expecting the return of waits of over twice the delay which other nodes share.
// The long memories of nodes that are slow in turn would otherwise overlap.
func (s *Series) ForgetAbove(now time.Time, shared time.Duration) {
	for i := range s.steps {
		w := &s.steps[i]
		if took := w.recurring(now); took > 2*shared && now.Sub(w.end) > linger+took+firstReturn {
			w.gaps = nil
		}
	}
}

func (w *waits) recurring(now time.Time) time.Duration {
	took, calm := min(w.latest, w.previous), now.Sub(w.end)
	if calm > min(Memory, linger+took+w.expectedGap()) {
		return 0
	}
	return took
}

// expectedGap returns how long the waits may pause without having ended.
func (w *waits) expectedGap() time.Duration {
	var first, second time.Duration
	for _, g := range w.gaps {
		first, second = max(first, g.length), max(second, min(first, g.length))
	}
	return max(min(first, firstReturn), time.Duration(min(len(w.gaps), 4))*second)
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
