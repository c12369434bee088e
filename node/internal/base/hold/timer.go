package hold

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// ExpiryTimer is a timer that calls f when a lease is about to expire, following the deadline as it
// is extended. It fires 5% of the lease length early, so that the holder learns of the loss before
// anything can be granted to another holder.
type ExpiryTimer struct {
	Clock env.Clock
	Lease *owner.Lease
	F     func()

	length atomic.Int64

	mu      sync.Mutex // guards the fields below
	stopped bool
	timer   env.Timer
	armedAt time.Duration // when the timer fires
}

// SetLength sets the length of the lease. A longer length must follow the extension of the lease.
func (l *ExpiryTimer) SetLength(d time.Duration) { l.length.Store(int64(d)) }

// FireAt returns when the lease counts as expired, unless it is extended first.
func (l *ExpiryTimer) FireAt() time.Duration {
	return l.Lease.Deadline() - time.Duration(l.length.Load())/20
}

// Arm starts the timer, unless it has been stopped.
func (l *ExpiryTimer) Arm() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stopped {
		l.armedAt = l.FireAt()
		l.timer = l.Clock.AfterFunc(l.armedAt, l.fire)
	}
}

// Postpone moves a running timer to the lease's current deadline. The timer would follow by itself,
// but would wake an idle process to do so.
func (l *ExpiryTimer) Postpone() {
	l.mu.Lock()
	moved := l.timer != nil && l.timer.Stop()
	l.mu.Unlock()
	if moved {
		l.Arm()
	}
}

func (l *ExpiryTimer) fire() {
	l.mu.Lock()
	armedAt := l.armedAt
	l.mu.Unlock()
	// A lease that was extended needs no clock reading, which is a system call and adds up with very
	// many sessions. If its new time has passed too, the timer fires again at once.
	if l.FireAt() > armedAt || l.Clock.Now() < l.FireAt() {
		l.Arm()
		return
	}
	l.mu.Lock()
	stopped := l.stopped
	l.mu.Unlock()
	if !stopped {
		l.F()
	}
}

// Stop prevents the call, unless it has already begun.
func (l *ExpiryTimer) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	if l.timer != nil {
		l.timer.Stop()
	}
}
