package admission

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	probeInterval = 2 * time.Millisecond
	// The processors are busy if a runnable goroutine waits for busyDelay. They then count as busy for
	// busyMemory and twice that wait, because the newcomers of a busy process arrive in bunches.
	busyDelay, busyMemory = 5 * time.Millisecond, 50 * time.Millisecond
)

// A schedulerProbe notices that the process has more runnable goroutines than it can run. Delays then
// say nothing about distances or handlers. The queue's mutex guards sent.
type schedulerProbe struct {
	sent    time.Time
	pending atomic.Bool
	late    atomic.Pointer[lateProbe] // nil if the processors are not busy
}

type lateProbe struct {
	delay time.Duration
	until time.Time
}

// probe is called while the queue is full. A busy process with few calls thus counts as idle.
func (p *schedulerProbe) probe(now time.Time) {
	if p.pending.Load() {
		p.observe(p.sent, now)
		return
	}
	if now.Sub(p.sent) < probeInterval {
		return
	}
	p.sent = now
	p.pending.Store(true)
	go func() { // Stops once it has been through the scheduler's queue.
		runtime.Gosched()
		p.observe(now, time.Now())
		p.pending.Store(false)
	}()
}

func (p *schedulerProbe) observe(sent, now time.Time) {
	delay := now.Sub(sent)
	until := now.Add(busyMemory + 2*delay)
	if last := p.late.Load(); delay >= busyDelay && (last == nil || until.Sub(last.until) > probeInterval) {
		p.late.Store(&lateProbe{delay, until})
	}
}

// delay returns the recent wait for a processor, or zero unless the processors are busy.
func (p *schedulerProbe) delay(now time.Time) time.Duration {
	last := p.late.Load()
	if last == nil {
		return 0
	}
	if now.Before(last.until) || p.pending.Load() {
		return last.delay
	}
	p.late.CompareAndSwap(last, nil)
	return 0
}

func (p *schedulerProbe) busy(now time.Time) bool { return p.delay(now) > 0 }

// processors returns the factor of the limits. The rules are tuned on two processors, so a single processor
// gets the same limits.
func processors() int { return max(runtime.GOMAXPROCS(0), 2) }
