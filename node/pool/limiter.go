package pool

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A limiter is a semaphore whose size can change. The zero value has no limit.
type limiter struct {
	freed syncx.Notifier

	mu          sync.Mutex // guards the fields below
	used, limit int
}

func (l *limiter) setLimit(limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limit = limit
	l.freed.Notify()
}

// acquire takes a place. It returns false if ctx ends or quit is closed first.
func (l *limiter) acquire(ctx context.Context, quit <-chan struct{}) bool {
	for ctx.Err() == nil {
		freed := l.freed.Next()
		if l.tryAcquire() {
			return true
		}
		select {
		case <-freed:
		case <-ctx.Done():
		case <-quit:
			return false
		}
	}
	return false
}

func (l *limiter) tryAcquire() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limit > 0 && l.used >= l.limit {
		return false
	}
	l.used++
	return true
}

func (l *limiter) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used--
	l.freed.Notify()
}
