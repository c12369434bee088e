package task

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// reserveTime is how long a place stays reserved for a key that moves here. The key's former run may
// stop slowly, and must not keep other tasks from starting meanwhile.
const reserveTime = time.Second

// A startClass says why a task needs a place to start.
type startClass int

const (
	// firstAttempt: the key does not run anywhere, and its last run on this node has not failed.
	firstAttempt startClass = iota
	// plannedMove: another node still serves the key.
	plannedMove
	// retryAttempt: the key's last run has failed, so the next run is likely to fail too.
	retryAttempt
	startClasses
)

// A startQueue is the semaphore of Options.MaxStarting. First attempts go first. Moves and retries take
// turns, so that neither many moves nor many failing keys starve the other class. Each class is served
// in order. A nil startQueue admits everything.
type startQueue struct {
	stall *stall

	mu      sync.Mutex // guards the fields below
	free    int
	last    startClass              // of the latest move or retry that got a place
	waiters [startClasses]list.List // of chan struct{}, which is closed to pass a place on
}

// newStartQueue returns a queue with that many places. Zero means no limit.
func newStartQueue(places int, s *stall) *startQueue {
	if places == 0 {
		return nil
	}
	return &startQueue{stall: s, free: places}
}

// acquire waits for a place. It fails if ctx ends first.
func (q *startQueue) acquire(ctx context.Context, class startClass) error {
	if q == nil {
		return nil
	}
	defer q.stall.begin(ctx)()
	granted := make(chan struct{})
	q.mu.Lock()
	waiter := q.waiters[class].PushBack(granted)
	q.grantLocked()
	q.mu.Unlock()
	err := syncx.Await(ctx, granted)

	q.mu.Lock()
	defer q.mu.Unlock()
	if syncx.IsClosed(granted) {
		return nil
	}
	q.waiters[class].Remove(waiter)
	return err
}

func (q *startQueue) release() {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.free++
	q.grantLocked()
}

func (q *startQueue) grantLocked() {
	for q.free > 0 {
		class := q.nextClassLocked()
		waiters := &q.waiters[class]
		if waiters.Len() == 0 {
			return
		}
		if class != firstAttempt {
			q.last = class
		}
		q.free--
		close(waiters.Remove(waiters.Front()).(chan struct{}))
	}
}

func (q *startQueue) nextClassLocked() startClass {
	switch {
	case q.waiters[firstAttempt].Len() > 0:
		return firstAttempt
	case q.waiters[plannedMove].Len() == 0, q.last == plannedMove && q.waiters[retryAttempt].Len() > 0:
		return retryAttempt
	}
	return plannedMove
}

// A reservation passes a place from a planned move to the key's first run on this node.
type reservation struct {
	held    atomic.Bool  // whoever clears it must release the place
	settled syncx.Signal // fires once that run no longer waits for a place
}

// reserve waits for a place, and keeps it in r for the given time, or until cancel is called.
func (q *startQueue) reserve(ctx context.Context, r *reservation, keep time.Duration) (cancel func(), _ error) {
	if err := q.acquire(ctx, plannedMove); err != nil {
		return nil, err
	}
	r.held.Store(true)
	return syncx.ReleaseBy(keep, func() {
		if r.held.Swap(false) {
			q.release()
		}
	}), nil
}

// awaitPlace takes the place that was reserved for the run, or else waits for a place.
func (r *run) awaitPlace() error {
	if r.reservation != nil {
		defer r.reservation.settled.Fire()
		if r.reservation.held.Swap(false) {
			return nil
		}
	}
	class := firstAttempt
	if r.followsFailure {
		class = retryAttempt
	}
	return r.runner().starting.acquire(r.ctx, class)
}
