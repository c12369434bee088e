package node

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// lapse is a timer that calls f when a lease is about to expire, following the deadline as it is
// extended. It fires 5% of the lease length early, so that the holder learns of the loss before
// anything can be granted to another holder.
type lapse struct {
	clock  env.Clock
	lease  *owner.Lease
	length time.Duration
	f      func()

	mu      sync.Mutex // guards the fields below
	stopped bool
	timer   env.Timer
}

func (l *lapse) early() time.Duration { return l.lease.Deadline() - l.length/20 }

// arm starts the timer, unless it has been stopped.
func (l *lapse) arm() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stopped {
		l.timer = l.clock.AfterFunc(l.early(), l.fire)
	}
}

func (l *lapse) fire() {
	if l.clock.Now() < l.early() {
		l.arm()
		return
	}
	l.mu.Lock()
	stopped := l.stopped
	l.mu.Unlock()
	if !stopped {
		l.f()
	}
}

// stop prevents the call, unless it has already begun.
func (l *lapse) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	if l.timer != nil {
		l.timer.Stop()
	}
}
