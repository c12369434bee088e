package syncx

import (
	"context"
	"runtime"
	"time"
)

// rateGateCredit is how much unused time a RateGate saves up. It also makes up for imprecise timers.
const rateGateCredit = 5 * time.Millisecond

// A RateGate admits goroutines one at a time, in order of arrival and at a limited rate.
//
// Go's scheduler has no priorities, and polls the network promptly only while a processor is idle.
// Thousands of runnable goroutines would therefore delay every lease confirmation. Goroutines that
// wait in a RateGate are not runnable. Call Init before use.
type RateGate struct {
	mu   Mutex     // guards free
	free time.Time // when the time of all earlier admissions is used up
}

// Init makes the rate gate ready for use.
func (r *RateGate) Init() { r.mu.Init() }

// Wait waits for the caller's turn, and delays the next turn by d. It returns the cause of ctx if
// ctx ends first. The caller holds nothing afterwards, so it may block without affecting others.
func (r *RateGate) Wait(ctx context.Context, d time.Duration) error {
	if err := r.mu.Lock(ctx); err != nil {
		return err
	}
	defer r.mu.Unlock()
	now := time.Now()
	if wait := r.free.Sub(now); wait > 0 && !Sleep(ctx, wait) {
		return Cause(ctx)
	}
	if earliest := now.Add(-rateGateCredit); r.free.Before(earliest) {
		r.free = earliest
	}
	r.free = r.free.Add(d)
	// Let the goroutines that are already runnable go first. If those admitted earlier take longer
	// than they announced, admissions slow down with them.
	runtime.Gosched()
	return nil
}
