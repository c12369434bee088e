package syncx

import (
	"context"
	"sync/atomic"
)

// A SharedCall lets concurrent callers share the calls of one function, such as a read from the
// cluster. A caller accepts only a call that began after the caller asked, so a shared read is as
// fresh as its own read would be. Calls never overlap, and errors are not shared.
type SharedCall[T any] struct {
	begun atomic.Uint64 // number of calls that have begun

	busy   chan struct{} // has an element during a call, and while the fields below are in use
	number uint64        // of the last call that succeeded
	value  T
}

// NewSharedCall returns a SharedCall that has made no call.
func NewSharedCall[T any]() *SharedCall[T] { return &SharedCall[T]{busy: make(chan struct{}, 1)} }

// Do returns the result of a call that began after Do did. It returns the cause of ctx if ctx ends
// during another caller's call.
func (s *SharedCall[T]) Do(ctx context.Context, call func() (T, error)) (T, error) {
	return s.DoSince(ctx, s.Mark(), call)
}

// Mark identifies the present moment for DoSince.
func (s *SharedCall[T]) Mark() uint64 { return s.begun.Load() }

// DoSince is like Do, but accepts any call that began after the mark was taken.
func (s *SharedCall[T]) DoSince(ctx context.Context, mark uint64, call func() (T, error)) (zero T, _ error) {
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
	case <-ctx.Done():
		return zero, Cause(ctx)
	}
	if s.number <= mark {
		number := s.begun.Add(1)
		value, err := call()
		if err != nil {
			return zero, err
		}
		s.number, s.value = number, value
	}
	return s.value, nil
}
