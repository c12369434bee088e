package pool

import (
	"context"
	"sync/atomic"
)

// A sharedRead lets slots share reads of one value. A slot accepts only a read that began after the
// slot asked. For the floor, that is after the slot got its lock.
type sharedRead[T int | uint64] struct {
	begun atomic.Uint64 // number of reads that have begun

	turn   chan struct{} // has an element during a read, and while the fields below are in use
	number uint64        // of the last read that succeeded
	value  T
}

func newSharedRead[T int | uint64]() *sharedRead[T] {
	return &sharedRead[T]{turn: make(chan struct{}, 1)}
}

func (r *sharedRead[T]) get(ctx context.Context, read func() (T, error)) (T, error) {
	tooOld := r.begun.Load()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	if r.number <= tooOld {
		number := r.begun.Add(1)
		value, err := read()
		if err != nil {
			return 0, err
		}
		r.number, r.value = number, value
	}
	return r.value, nil
}
