package retry

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// The time between two probes is a fraction of the outage so far, so probing adds little to a
// handover or a failover. It stops growing at usualInterval, unless many destinations fail at once.
const (
	outageFraction         = 20
	minInterval            = 2 * time.Millisecond
	usualInterval          = 50 * time.Millisecond
	intervalPerDestination = 2 * time.Millisecond
	maxInterval            = time.Second
)

// quietInterval is the longest time without a failure before the number of probes doubles.
const quietInterval = 20 * time.Millisecond

// turnsPerSuccess is the number of requests that an accepted attempt releases.
const turnsPerSuccess = 2

// A line holds the requests that wait for one destination, and releases them in order.
type line struct {
	members, counted int // guarded by the Queue's mutex

	mu       sync.Mutex // guards the fields below
	waiters  list.List  // of chan struct{}, closed to release the request
	turns    int        // requests that may go now
	probes   int        // turns that the next round of probes adds
	since    time.Time  // when the outage began; zero after a success
	probed   time.Time  // when the last round began
	interval time.Duration
	timer    *time.Timer     // runs only while there are waiters
	change   <-chan struct{} // the last change that caused a probe
}

func newLine() *line { return &line{probed: time.Now()} }

// failed returns to single probes. The argument is the number of destinations that are failing.
func (l *line) failed(destinations int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.since.IsZero() {
		l.since = time.Now()
	}
	longest := min(max(usualInterval, time.Duration(destinations)*intervalPerDestination), maxInterval)
	l.interval = min(max(minInterval, time.Since(l.since)/outageFraction), longest)
	l.turns, l.probes = 0, 1
	l.releaseLocked()
}

func (l *line) accepted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since, l.interval = time.Time{}, min(l.interval, quietInterval)
	l.turns += turnsPerSuccess
	l.releaseLocked()
}

// awaitTurn blocks until the caller is released or ctx ends.
func (l *line) awaitTurn(ctx context.Context, changed <-chan struct{}) {
	turn := make(chan struct{})
	l.mu.Lock()
	place := l.waiters.PushBack(turn)
	l.releaseLocked()
	l.mu.Unlock()
	for {
		select {
		case <-turn:
			return
		case <-changed:
			l.probeOnce(changed)
			changed = nil
		case <-ctx.Done():
			l.mu.Lock()
			defer l.mu.Unlock()
			l.waiters.Remove(place)
			l.releaseLocked()
			return
		}
	}
}

// probeOnce sends one probe for a change, however many waiters report the change.
func (l *line) probeOnce(change <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.change != change {
		l.change = change
		l.turns++
		l.releaseLocked()
	}
}

func (l *line) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
}

// releaseLocked releases the waiters that may go, and sets the timer for the others.
func (l *line) releaseLocked() {
	if l.waiters.Len() > l.turns && time.Since(l.probed) >= l.interval {
		l.turns += l.probes
		l.probes *= 2
		l.probed, l.interval = time.Now(), min(l.interval, quietInterval)
	}
	for ; l.turns > 0 && l.waiters.Len() > 0; l.turns-- {
		close(l.waiters.Remove(l.waiters.Front()).(chan struct{}))
	}
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.waiters.Len() > 0 {
		l.timer = time.AfterFunc(l.interval-time.Since(l.probed), l.release)
	}
}
