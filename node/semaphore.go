package node

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/client/session"
)

// maxPermits is the largest number of permits of a semaphore.
const maxPermits = 1 << 20

// A Permit is one permit of a semaphore. Acquire it with [Shard.Semaphore] and do not copy it. It
// implements [Hold] and is safe for concurrent use.
type Permit struct{ *grant }

var _ Hold = (*Permit)(nil)

// Semaphore acquires one permit of the named semaphore, waiting in a fair queue until one is free.
// At most permits of them are held at a time.
//
// All users of a semaphore must pass the same number of permits, between 1 and 1,048,576. Use
// [Shard.SetPermits] to change the number.
//
// Semaphore returns [ErrConflict] if the name is in use as a lock or the number differs; the error
// then names the current number. Other errors are those of [Shard.Lock].
func (s *Shard) Semaphore(ctx context.Context, name string, permits int, o *LockOptions) (*Permit, error) {
	if err := checkName("semaphore", name); err != nil {
		return nil, err
	}
	if err := checkPermits(permits); err != nil {
		return nil, fmt.Errorf("semaphore %q: %w", name, err)
	}
	r := &session.Request{What: "semaphore", Name: name, Op: &fsmpb.Lock{Mode: fsmpb.Lock_PERMIT, Permits: uint32(permits)}}
	o.apply(r)
	g, _, err := s.acquire(ctx, r)
	if err != nil {
		return nil, err
	}
	return &Permit{g}, nil
}

func checkPermits(n int) error {
	if n < 1 || n > maxPermits {
		return fmt.Errorf("%w: %d permits: give 1 to %d", ErrInvalid, n, maxPermits)
	}
	return nil
}

// SetPermits changes the number of permits of a semaphore that is currently held or waited for. If
// the number grows, waiters get the new permits at once. If it shrinks, permits that are held stay
// held.
//
// SetPermits returns [ErrNotHeld] if the semaphore is not in use, so that there is nothing to
// change, and [ErrConflict] if the name is in use as a lock. Other errors are those of [Shard.Put].
func (s *Shard) SetPermits(ctx context.Context, name string, permits int) error {
	if err := checkName("set permits", name); err != nil {
		return err
	}
	if err := checkPermits(permits); err != nil {
		return fmt.Errorf("set permits of %q: %w", name, err)
	}
	res, err := s.write(ctx, "set permits", &fsmpb.Op{Kind: &fsmpb.Op_SetPermits{SetPermits: &fsmpb.SetPermits{Name: []byte(name), Permits: uint32(permits)}}})
	switch {
	case err != nil:
		return err
	case res.GetStatus() == fsmpb.Result_NOT_HELD:
		return fmt.Errorf("set permits of %q: %w", name, ErrNotHeld)
	case res.GetStatus() == fsmpb.Result_MISMATCH:
		return fmt.Errorf("set permits of %q: %w: the name is used as a lock", name, ErrConflict)
	}
	return nil
}

// Release releases the permit. It behaves like [Lock.Unlock].
func (p *Permit) Release(ctx context.Context) error {
	if p == nil {
		return fmt.Errorf("release permit: %w", ErrNotHeld)
	}
	if err := p.inner().Unlock(ctx); err != nil {
		return fmt.Errorf("release permit of %q: %w", p.inner().Name(), err)
	}
	return nil
}
