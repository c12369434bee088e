package shard

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// Each lease expiry doubles the flapping period, up to ten minutes. Simultaneous expiries count
// once, and a quiet period resets the detector.
func TestFlapDetector(t *testing.T) {
	var u flapDetector
	if u.recent(0, &timing.Timings{}) {
		t.Error("unsteady without a loss")
	}
	now := time.Hour
	for i, want := range []time.Duration{1, 2, 4, 8, 10, 10} {
		u.recordExpiry(now, time.Second)
		u.recordExpiry(now+StableFor/2, time.Second)
		if end := now + want*time.Minute; !u.recent(end-time.Nanosecond, &timing.Timings{}) || u.recent(end, &timing.Timings{}) {
			t.Errorf("loss %d: want it unsteady for %d minutes, has %v", i+1, want, u.until-now)
		}
		now = u.until + time.Second
	}
	now = u.until + maxFlapPeriod + time.Second
	u.recordExpiry(now, time.Second)
	if u.recent(now+minFlapPeriod, &timing.Timings{}) {
		t.Errorf("after a quiet while: unsteady for %v, want %v", u.until-now, minFlapPeriod)
	}
}

// An expiry no longer counts once leases are longer, unless the cluster is busy.
func TestFlapDetector_LongerLeases(t *testing.T) {
	var u flapDetector
	u.recordExpiry(time.Hour, time.Second)
	slow := &timing.Timings{Timeouts: timing.Timeouts{Lease: 3 * time.Second}, Shared: timing.Delay{Length: time.Second, Cause: timing.Disk}}
	if u.recent(time.Hour, slow) {
		t.Error("slow disks: got a flapping node, want a steady one")
	}
	slow.Shared.Cause = timing.Busy
	if end := time.Hour + maxFlapPeriod; !u.recent(end-1, slow) || u.recent(end, slow) {
		t.Errorf("busy processes: want a flapping node for exactly %v", maxFlapPeriod)
	}
}
