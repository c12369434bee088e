package syncx

import (
	"context"
	"runtime"
	"time"
)

// pacerCredit is how much unused time a Pacer saves up. It also makes up for imprecise timers.
const pacerCredit = 5 * time.Millisecond

// A Pacer admits goroutines one at a time, in order of arrival and at a limited rate.
//
// Go's scheduler has no priorities, and polls the network promptly only while a processor is idle.
// Thousands of runnable goroutines would therefore delay every lease confirmation. Goroutines that
// wait in a Pacer are not runnable. Call Init before use.
type Pacer struct {
	mu   Mutex     // guards free
	free time.Time // when the time of all earlier admissions is used up
}

// Init makes the pacer ready for use.
func (p *Pacer) Init() { p.mu.Init() }

// Wait waits for the caller's turn, and delays the next turn by d. It returns the cause of ctx if
// ctx ends first. The caller holds nothing afterwards, so it may block without affecting others.
func (p *Pacer) Wait(ctx context.Context, d time.Duration) error {
	if err := p.mu.Lock(ctx); err != nil {
		return err
	}
	defer p.mu.Unlock()
	now := time.Now()
	if wait := p.free.Sub(now); wait > 0 && !Sleep(ctx, wait) {
		return context.Cause(ctx)
	}
	if earliest := now.Add(-pacerCredit); p.free.Before(earliest) {
		p.free = earliest
	}
	p.free = p.free.Add(d)
	// Let the goroutines that are already runnable go first. If those admitted earlier take longer
	// than they announced, admissions slow down with them.
	runtime.Gosched()
	return nil
}
