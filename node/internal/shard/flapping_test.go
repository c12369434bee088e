package shard

import (
	"testing"
	"time"
)

// Each lease expiry doubles the flapping period, up to ten minutes. Simultaneous expiries count
// once, and a quiet period resets the detector.
func TestFlapDetector(t *testing.T) {
	var u flapDetector
	if u.recent(0, time.Second) {
		t.Error("unsteady without a loss")
	}
	now := time.Hour
	for i, want := range []time.Duration{1, 2, 4, 8, 10, 10} {
		u.recordExpiry(now, time.Second)
		u.recordExpiry(now+StableFor/2, time.Second)
		if end := now + want*time.Minute; !u.recent(end-time.Nanosecond, time.Second) || u.recent(end, time.Second) {
			t.Errorf("loss %d: want it unsteady for %d minutes, has %v", i+1, want, u.until-now)
		}
		now = u.until + time.Second
	}
	now = u.until + maxFlapPeriod + time.Second
	if u.recordExpiry(now, time.Second); u.recent(now+minFlapPeriod, time.Second) {
		t.Errorf("after a quiet while: unsteady for %v, want %v", u.until-now, minFlapPeriod)
	}
}
