package retry

import (
	"container/list"
	"context"
	"sync"
)

// A Limit bounds the attempts that a peer has not yet accepted. Without it, a backlog opens so many
// connections that every attempt times out and is repeated. A Limit is safe for concurrent use. Its
// exported fields must be positive, and must not change after the first use.
type Limit struct {
	// Min attempts may always be under way. Further attempts, up to Max, start only while fewer than
	// MaxConnecting connections are being opened. A distant or slow peer thus gets many attempts, but
	// handshakes never take most of the processor.
	Min, Max, MaxConnecting int
	// MaxWaiting limits the requests that wait in Acquire.
	MaxWaiting int

	mu                   sync.Mutex // guards the fields below
	attempts, connecting int
	waiters              list.List // of chan struct{}, closed when the attempt is counted
}

// Acquire blocks until an attempt may start. The attempt counts as connecting until the caller calls
// connected. The caller must call release when the attempt has been accepted or has failed. Both may
// be called repeatedly. Acquire returns the cause of ctx, or ErrOverloaded if too many requests wait.
func (l *Limit) Acquire(ctx context.Context) (connected, release func(), err error) {
	turn := make(chan struct{})
	l.mu.Lock()
	if l.waiters.Len() >= l.MaxWaiting {
		l.mu.Unlock()
		return nil, nil, tooMany(l.MaxWaiting, "the same peer")
	}
	place := l.waiters.PushBack(turn)
	l.admitLocked()
	l.mu.Unlock()
	select {
	case <-turn:
	case <-ctx.Done():
		l.mu.Lock()
		l.waiters.Remove(place)
		l.mu.Unlock()
		select {
		case <-turn:
			l.add(-1, -1)
		default:
		}
		return nil, nil, context.Cause(ctx)
	}
	connected = sync.OnceFunc(func() { l.add(0, -1) })
	return connected, sync.OnceFunc(func() {
		l.add(-1, 0)
		connected()
	}), nil
}

// AddConnecting adds n, which may be negative, to the connections that are being opened. It is for
// handshakes that can outlast their attempt.
func (l *Limit) AddConnecting(n int) { l.add(0, n) }

func (l *Limit) add(attempts, connecting int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts += attempts
	l.connecting += connecting
	l.admitLocked()
}

// hasRoomLocked reports whether another attempt may begin.
func (l *Limit) hasRoomLocked() bool {
	return l.attempts < l.Min || l.attempts < l.Max && l.connecting < l.MaxConnecting
}

func (l *Limit) admitLocked() {
	for l.waiters.Len() > 0 && l.hasRoomLocked() {
		l.attempts++
		l.connecting++
		close(l.waiters.Remove(l.waiters.Front()).(chan struct{}))
	}
}
