package admission

import "time"

const (
	// A round lasts for the mean delay of its calls, within these bounds.
	minRound, maxRound = 10 * time.Millisecond, time.Second
	// maxLimit bounds both what the calls need and the growth beyond that.
	maxLimit = 8192
	// Large copies get 32 MiB of room a second, up to 16 MiB.
	largeInterval, maxLargeGrowth = 250 * time.Microsecond, 2048
	// serialInterval is the least time between the calls that a busy node sends to one entity. More
	// calls only make the entity's writes larger, and cost goodput.
	serialInterval = 200 * time.Microsecond
	// harmlessWait is the share of a small call's delay up to which a wait for a processor hardly matters.
	harmlessWait = 1.0 / 8
)

// A window limits the running calls of a queue, in order to protect the node's processors and memory.
type window struct {
	needed  int           // twice the cost that runs at the current rate without queueing
	light   time.Duration // the mean delay of a round within the policy's limit
	grown   time.Duration // how long calls have waited beside idle processors
	grownAt time.Time
	busy    streak // of the times at which the processors were busy
	round   round
}

// A round has the sums over the successful calls between two changes of the window.
type round struct {
	began          time.Time
	calls, running int
	took           time.Duration
	refused        bool // refused calls lengthen all delays
}

// observe records a successful call, and the cost that ran when it began.
func (w *window) observe(now time.Time, took time.Duration, running, least int) {
	r := &w.round
	r.calls++
	r.running += running
	r.took += took
	mean := max(r.took/time.Duration(r.calls), 1)
	if now.Sub(r.began) < min(max(mean, minRound), maxRound) {
		return
	}
	running = r.running / r.calls
	if running <= least && !r.refused || mean < w.light {
		w.light = mean
	}
	// Twice the need lets distant calls double their number in each round.
	w.needed = min(int(2*float64(running)*float64(w.light)/float64(mean)), maxLimit)
	w.round = round{began: now}
}

// limitLocked returns the cost that may run if a call is to begin.
func (q *Queue) limitLocked(l *lane, cost int, now time.Time) int {
	w, p, delay := &q.window, &q.policy, q.scheduler.delay(now)
	// Any wait for a processor matters to large calls, and to a lane that misses its deadlines.
	sensitive := p.isLarge(cost) || l.limited.recent(now)
	if delay > min(scale(w.light, harmlessWait), busyMemory) || delay > 0 && sensitive {
		w.busy.extend(now, maxRound)
	}
	// The growth pauses for as long as the processors have been busy on and off, because the probes often
	// miss that another process has the processors.
	paused := now.Sub(w.busy.last) <= min(w.busy.length(), maxRound)
	// The growth is forgotten only at half of the limit, so that a load near the limit does not keep losing it.
	calm := q.running <= p.least(cost)/2 && q.waiting == 0
	slowsDown := p.serial && l.limited.recent(now) // An entity gets slower with each call.
	switch {
	case paused, slowsDown, calm:
		w.grown = 0
	case q.waiting > 0:
		w.grown += min(max(now.Sub(w.grownAt), 0), dispatchInterval)
	}
	w.grownAt = now
	growth := cost * int(min(w.grown/p.growth, maxLimit))
	if p.isLarge(cost) {
		growth = int(min(w.grown/largeInterval, maxLargeGrowth))
	}
	needed := w.needed
	if p.serial && paused {
		needed = min(needed, int(w.light/serialInterval))
	}
	return max(needed, p.least(cost)) + growth
}
