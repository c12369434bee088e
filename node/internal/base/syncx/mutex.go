package syncx

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Mutex is a lock whose waiters give up when their context ends. Waiting for it also lets virtual
// time advance in tests, which waiting for a sync.Mutex does not. Call Init before use.
type Mutex struct{ sem semaphore.Weighted }

// Init makes the mutex ready for use, without allocating.
func (m *Mutex) Init() { m.sem = *semaphore.NewWeighted(1) }

// Lock acquires the mutex or returns the cause of ctx. If the mutex is free, Lock does not ask for
// the Done channel of ctx, which a call's context creates only on demand.
func (m *Mutex) Lock(ctx context.Context) error {
	if m.sem.TryAcquire(1) || m.sem.Acquire(ctx, 1) == nil {
		return nil
	}
	return Cause(ctx)
}

// Unlock releases the mutex.
func (m *Mutex) Unlock() { m.sem.Release(1) }
