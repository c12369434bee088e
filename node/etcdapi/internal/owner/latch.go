package owner

import (
	"container/list"
	"context"
	"sync"

	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// A mode says with whom a request can share a span.
type mode uint8

const (
	// exclusive shares with nobody.
	exclusive mode = iota
	// reading shares with other readers.
	reading
	// overwriting shares with other puts that read nothing and attach the same lease. The log orders
	// them, and the key has that lease whichever is last.
	overwriting
)

// An access is one use of a span by a request.
type access struct {
	span  store.Span
	mode  mode
	lease int64 // for overwriting
}

// A latch is all accesses of one request, which may still be waiting.
type latch struct {
	accesses []access
	released chan struct{}
}

func (l *latch) conflicts(other *latch) bool {
	for _, a := range l.accesses {
		for _, b := range other.accesses {
			shared := a.mode != exclusive && a.mode == b.mode && a.lease == b.lease
			if !shared && a.span.Overlaps(b.span) {
				return true
			}
		}
	}
	return false
}

// A latchQueue orders conflicting requests by their arrival. A request waits only for earlier
// requests, so none starves or deadlocks. The zero value is empty.
type latchQueue struct {
	mu      sync.Mutex // guards latches
	latches list.List
}

// acquire blocks until all earlier conflicting latches are released, or ctx ends.
func (q *latchQueue) acquire(ctx context.Context, accesses ...access) (release func(), err error) {
	if len(accesses) == 0 {
		return func() {}, nil
	}
	l := &latch{accesses, make(chan struct{})}
	q.mu.Lock()
	position := q.latches.PushBack(l)
	q.mu.Unlock()
	release = func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.latches.Remove(position)
		close(l.released)
	}
	for blocker := q.blocker(position); blocker != nil; blocker = q.blocker(position) {
		select {
		case <-blocker.released:
		case <-ctx.Done():
			release()
			return nil, context.Cause(ctx)
		}
	}
	return release, nil
}

// blocker returns the last conflicting latch before a position, or nil.
func (q *latchQueue) blocker(position *list.Element) *latch {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := position.Value.(*latch)
	for e := position.Prev(); e != nil; e = e.Prev() {
		if earlier := e.Value.(*latch); l.conflicts(earlier) {
			return earlier
		}
	}
	return nil
}
