package admission

import (
	"sync/atomic"
	"time"
)

const (
	// crowdWaiters is the number of waiting calls from which they may be what keeps the processors busy.
	crowdWaiters = 512
	// A flood needs a waiter for each timePerWaiter of its timeout and two processors. Fewer than 4,000
	// calls a second therefore always wait through a failover, however busy the process is.
	timePerWaiter = 250 * time.Microsecond
	// burstTime is the share of their timeout within which the calls of a burst that can succeed arrive.
	burstTime = 0.4
	// A flood goes on while each period has at least floodRefusals refusals, and refusalsPerSuccess for
	// each success. It also ends if all calls have found room for maxLull.
	floodPeriod        = 250 * time.Millisecond
	floodRefusals      = 256
	refusalsPerSuccess = 0.25
	maxLull            = time.Second
	// reopening is the share of a full line at which a closed lane opens again.
	reopening = 0.75
	// maxClosure is how long a lane stays closed without a new decision.
	maxClosure = 100 * time.Millisecond
)

// A flood is an overload in which the newcomers themselves use up the processors. A waiting goroutine
// costs about as much as a small call, so nothing succeeds, and the lanes would take that for an outage.
// During a flood, only enough calls wait to keep the lanes at work. Without this rule, five times the peak
// rate of small puts costs shards their leases.
type flood struct {
	// closures has the lanes that refuse newcomers without the queue's mutex, on which those would pile up.
	// Groups share 64 slots. A lane that loses its slot to another lane merely takes the mutex again.
	closures [64]atomic.Pointer[closure]
	refused  atomic.Int64
	active   atomic.Bool // timeout is set

	// The queue's mutex guards the fields below.
	timeout   time.Duration // of the flood's calls, or zero while there is no flood
	since     time.Time     // the start of the flood's current period, or else of a crowd's wait
	succeeded int           // since that time, like refused
}

// observe begins or ends a flood, at the arrival of a call that finds no room.
func (f *flood) observe(call *demand, waiting int, busy bool) {
	elapsed := call.arrived.Sub(f.since)
	switch {
	case f.timeout > 0:
		if elapsed < floodPeriod {
			return
		}
		if elapsed > maxLull || int(f.refused.Load()) < max(floodRefusals, scale(f.succeeded, refusalsPerSuccess)) {
			f.timeout = 0
		}
	case waiting >= crowdWaiters:
		lasts := elapsed >= scale(call.timeout, burstTime)
		crowded := lasts && busy && waiting >= int(call.timeout/timePerWaiter)*processors()/2
		// At the rate of the successes so far, the crowd would not finish within the timeout.
		hopeless := elapsed/time.Duration(f.succeeded+1) > call.timeout/time.Duration(waiting)
		if !crowded || !hopeless {
			return
		}
		f.timeout = call.timeout
	}
	f.since = call.arrived
	f.succeeded = 0
	f.refused.Store(0)
	f.active.Store(f.timeout > 0)
}

// A closure says which newcomers a lane refuses.
type closure struct {
	lane    LaneID
	keys    keyVote
	timeout time.Duration // of the flood
	until   time.Time
	waiting int // the lane opens again once this cost waits
}

// refuses reports whether a newcomer's lane is closed to it. It needs no mutex.
func (f *flood) refuses(d *demand) bool {
	c := f.closureOf(d.Lane).Load()
	closed := c != nil && c.lane == d.Lane && d.arrived.Before(c.until)
	return closed && floodCovers(c.timeout, d.timeout) && !d.Continues && !c.keys.isBystander(d.KeyHash)
}

// floodCovers reports whether a call has less than twice the timeout of a flood's calls. The margin is
// wider than that of a miss, because the calls of a busy process lose much time before they arrive.
func floodCovers(flood, call time.Duration) bool { return call > 0 && call/2 < flood }

func (f *flood) closureOf(id LaneID) *atomic.Pointer[closure] {
	return &f.closures[uint(id.Group)%uint(len(f.closures))]
}

// closeIfFull closes a lane during a flood if twice its share of the limit waits, and reports whether it did.
func (f *flood) closeIfFull(l *lane, share int, now time.Time) bool {
	enough := max(2*share, minWaiters)
	if f.timeout == 0 || l.waiting.cost+l.pressed.cost <= enough {
		return false
	}
	l.beginOverload(now, f.timeout)
	// The crowd that began the flood would keep the garbage collector busy until its deadlines.
	for _, crowd := range []*line{&l.late, &l.pressed, &l.waiting} {
		for t := crowd.first(); t != nil && l.isLate(t, now) && floodCovers(f.timeout, t.timeout); t = crowd.first() {
			t.evict()
		}
	}
	f.closureOf(l.id).Store(&closure{lane: l.id, keys: l.keys, timeout: f.timeout, until: now.Add(maxClosure), waiting: scale(enough, reopening)})
	return true
}

// openIfRoom ends the closure of a lane that has room for waiters again.
func (f *flood) openIfRoom(l *lane) {
	if c := f.closureOf(l.id).Load(); c != nil && c.lane == l.id && l.waiting.cost+l.pressed.cost <= c.waiting {
		f.closureOf(l.id).Store(nil)
	}
}
