package pool

import (
	"context"
	"sync/atomic"
)

// A floorReader lets the slots of one shard share reads of the floor. A slot accepts only a read that
// began after it asked, and so after it got its lock.
type floorReader struct {
	begun atomic.Uint64 // number of reads that have begun

	turn   chan struct{} // has an element during a read, and while the fields below are in use
	number uint64        // of the last read that succeeded
	floor  int
}

func newFloorReader() *floorReader { return &floorReader{turn: make(chan struct{}, 1)} }

func (r *floorReader) get(ctx context.Context, read func() (int, error)) (int, error) {
	tooOld := r.begun.Load()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	if r.number <= tooOld {
		number := r.begun.Add(1)
		floor, err := read()
		if err != nil {
			return 0, err
		}
		r.number, r.floor = number, floor
	}
	return r.floor, nil
}
