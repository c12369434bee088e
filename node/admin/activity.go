package admin

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
)

const (
	activityMinutes = 60
	// A histogram's buckets grow from a microsecond to a minute. Each is 19% wider than the last.
	bucketsPerDoubling = 4
	histogramBuckets   = 26 * bucketsPerDoubling
)

// An activity counts a node's calls and syncs for each minute of the last hour. It takes no lock,
// because it runs inside every call. The zero value is ready.
type activity struct {
	minutes [activityMinutes]atomic.Pointer[minute]
}

// A minute holds the counts of one minute of the wall clock.
type minute struct {
	number          int64 // minutes since 1970
	calls, failures atomic.Int64
	latency, syncs  histogram
}

// ownRead marks the context of the handler's reads, so that looking at a graph does not change it.
type ownRead struct{}

func (a *activity) observer() node.Observer {
	return node.Observer{Call: a.call, Sync: func(took time.Duration) { a.current(time.Now()).syncs.add(took) }}
}

func (a *activity) call(ctx context.Context, c node.Call) func(node.Outcome, error) {
	if ctx.Value(ownRead{}) != nil {
		return nil
	}
	began, waits := time.Now(), c.Waits
	return func(o node.Outcome, _ error) {
		took := time.Since(began)
		m := a.current(began.Add(took))
		m.calls.Add(1)
		if o.Failed() {
			m.failures.Add(1)
		}
		if !waits {
			m.latency.add(took)
		}
	}
}

// current returns the counts to add to. They replace those of an hour ago.
func (a *activity) current(now time.Time) *minute {
	slot, number := a.slot(now)
	if old := slot.Load(); old == nil || old.number != number {
		slot.CompareAndSwap(old, &minute{number: number})
	}
	return slot.Load()
}

// at returns the counts of the minute that contains t.
func (a *activity) at(t time.Time) *minute {
	slot, number := a.slot(t)
	if m := slot.Load(); m != nil && m.number == number {
		return m
	}
	return &minute{}
}

func (a *activity) slot(t time.Time) (slot *atomic.Pointer[minute], number int64) {
	number = t.Unix() / 60
	return &a.minutes[uint64(number)%activityMinutes], number
}

// A histogram counts durations. It is safe for concurrent use.
type histogram [histogramBuckets]atomic.Uint32

func (h *histogram) add(d time.Duration) {
	bucket := math.Round(bucketsPerDoubling * math.Log2(float64(max(d.Microseconds(), 1))))
	h[min(int(bucket), len(h)-1)].Add(1)
}

func (h *histogram) count() (n int) {
	for i := range h {
		n += int(h[i].Load())
	}
	return n
}

// quantile returns a duration in seconds that is within 10% of the q-quantile, or 0 without samples.
func (h *histogram) quantile(q float64) float64 {
	rank, seen := q*float64(h.count()), 0.0
	for i := range h {
		seen += float64(h[i].Load())
		if seen >= rank && seen > 0 {
			return math.Exp2(float64(i)/bucketsPerDoubling) / 1e6
		}
	}
	return 0
}
