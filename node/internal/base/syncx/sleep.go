package syncx

import (
	"context"
	"math"
	"math/rand/v2"
	"time"
)

// Never is later than any other instant.
const Never = time.Duration(math.MaxInt64)

// SleepOrWake waits until wake is ready or d has passed. It reports whether ctx is still active.
func SleepOrWake(ctx context.Context, wake <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-wake:
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Wake wakes the receiver of a channel with room for one element. It does not block.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 || ctx.Err() != nil {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Backoff returns the delay that follows last: twice as long, but within first and limit.
func Backoff(last, first, limit time.Duration) time.Duration {
	return min(max(2*last, first), limit)
}

// Jitter returns a random delay between half of d and d, so that work which has failed together
// does not retry together. Pass d to the next Backoff, and not the result.
func Jitter(d time.Duration) time.Duration { return d - rand.N(max(d/2, 1)) }
