package admission

import (
	"testing"
	"time"
)

// The calls of a busy process arrive with less and less of their time. Their misses must not lower the
// recorded timeout until the overload no longer covers a call with its whole time.
func TestMiss_KeepsCoveringWholeTimeouts(t *testing.T) {
	var m miss
	now := time.Now()
	for _, timeout := range []time.Duration{1000, 900, 800, 720} {
		m.record(now, timeout*time.Millisecond)
		if !m.covers(now, time.Second) {
			t.Fatalf("after a miss of %d ms: got the timeout %v, want one that covers 1s", timeout, m.timeout)
		}
	}
}
