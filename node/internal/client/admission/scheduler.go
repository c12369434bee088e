package admission

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	probeInterval = 2 * time.Millisecond
	// The processors are busy if a runnable goroutine waits for busyDelay, and then for busyMemory.
	busyDelay, busyMemory = 5 * time.Millisecond, 50 * time.Millisecond
)

// A schedulerProbe notices that the process has more runnable goroutines than it can run. A flood of
// newcomers can keep the admitted calls from finishing, which would otherwise look like an outage.
// The queue's mutex guards it.
type schedulerProbe struct {
	pending      atomic.Bool // cleared without the mutex
	sent, lateAt time.Time
}

// busy reports whether the processors are busy. It needs to be called often to notice that.
func (p *schedulerProbe) busy(now time.Time) bool {
	switch pending, age := p.pending.Load(), now.Sub(p.sent); {
	case pending && age >= busyDelay:
		p.lateAt = now
	case !pending && age >= probeInterval:
		p.sent = now
		p.pending.Store(true)
		go func() { // Stops once it has been through the scheduler's queue.
			runtime.Gosched()
			p.pending.Store(false)
		}()
	}
	return p.wasBusy(now)
}

func (p *schedulerProbe) wasBusy(now time.Time) bool { return now.Sub(p.lateAt) < busyMemory }
