package admission

import (
	"cmp"
	"time"
)

const (
	// A round lasts for the mean delay of its calls, within these bounds.
	minRound, maxRound = 10 * time.Millisecond, time.Second
	// tolerance is the queueing delay that is acceptable even if calls are very fast.
	tolerance = 25 * time.Millisecond
	// staleAfter is the idle time after which the measurements begin anew.
	staleAfter = 2 * maxRound
	// burstInterval is the time for each small call at the rate for which a calm queue keeps room.
	// With distant nodes, a limit that had to grow first would cost a burst several round trips.
	burstInterval = 25 * time.Microsecond
)

// A window adapts the limit on running calls. If more calls at once take hardly longer, the delay
// comes from disks or distance, and the limit grows. Otherwise the calls only queue up elsewhere.
type window struct {
	limit    int
	round    round
	wasEmpty bool // no call has succeeded since the queue was last empty
	// Only rounds within the lowest limit show delays without queueing. light has their mean delay.
	// distance has their shortest delay, if the processors were idle too.
	light, distance lowest
}

// lowest has the last two measurements. The lower counts, because the other may include a failover.
type lowest [2]time.Duration

func (l *lowest) add(d time.Duration) { *l = lowest{d, l[0]} }
func (l *lowest) get() time.Duration  { return min(l[0], l[1]) }

// A round has the measurements between two changes of the limit.
type round struct {
	began          time.Time
	calls          int
	total, fastest time.Duration
	peak           int  // the highest cost that ran at once
	limited        bool // a call had to wait
	busy           bool // the processors were busy
	refused        bool // a call was refused
	flooded        bool // see flood
}

func (r round) mean() time.Duration { return r.total / time.Duration(max(r.calls, 1)) }

// observe records the delay of a successful call.
func (w *window) observe(p Policy, now time.Time, delay time.Duration, cost int) {
	r := &w.round
	r.calls++
	r.total += delay
	small := delay / time.Duration(1+cost/3) // A large call is slow at any distance.
	r.fastest = min(cmp.Or(r.fastest, small), small)
	if w.wasEmpty && !r.busy {
		w.observeFirst(p, now, delay, small)
	}
	w.wasEmpty = false
	if now.Sub(r.began) < min(max(r.mean(), minRound), maxRound) {
		return
	}
	if w.limit == p.minLimit || r.peak <= p.minLimit || r.mean() < w.light.get() {
		w.light.add(r.mean())
	}
	calm := r.peak <= p.minLimit && !r.limited
	if p.serial { // Even a few calls queue up, so a round only supplies a missing measurement.
		calm = w.distance.get() == 0
	}
	showsDistance := calm && !r.busy && r.calls > 1
	if showsDistance || r.fastest < w.distance.get() {
		w.distance.add(r.fastest)
	}
	next := w.nextLimit(p)
	// Refused calls lengthen all delays, so even a light round may mislead. An entity gets slower with
	// each call in progress.
	if r.refused || p.serial {
		next = min(next, w.ceiling(p))
	}
	if r.flooded { // The delays come from the newcomers. A lower limit would only make the batches smaller.
		next = w.ceiling(p)
	}
	w.limit = min(max(next, p.minLimit), p.maxLimit)
	w.round = round{began: now}
}

// observeFirst records a call that had no other calls ahead, and makes room for a burst behind it.
func (w *window) observeFirst(p Policy, now time.Time, delay, small time.Duration) {
	w.distance.add(small)
	if !w.round.limited {
		return
	}
	if now.Sub(w.round.began)-delay > staleAfter {
		w.light, w.distance = lowest{delay, delay}, lowest{small, small}
	}
	w.limit = min(max(w.limit, w.burst(p)), p.maxLimit)
}

func (w *window) ceiling(p Policy) int {
	return max(p.perProcessor*processors(), w.burst(p))
}

func (w *window) burst(p Policy) int {
	if p.serial { // One entity serves far fewer calls than a node.
		return int(w.distance.get() / (4 * burstInterval))
	}
	return int(w.distance.get() / burstInterval)
}

func (w *window) nextLimit(p Policy) int {
	if !w.round.limited {
		return max(p.calmLimit, w.burst(p), min(w.limit, 2*w.round.peak))
	}
	// Under load, a write waits for the entry in flight and then for its own. Reaching a distant owner
	// takes a third round trip.
	target := max(2*w.light.get(), 3*w.distance.get()) + tolerance
	factor := float64(target) / float64(max(w.round.mean(), 1))
	return int(float64(w.limit) * min(max(factor, 0.6), 1.5))
}
