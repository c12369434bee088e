package harness

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// WantGrowth measures a cost at two sizes, each in its own bubble. The cost at the large size may be
// at most factor times that at the small size.
func WantGrowth(t *testing.T, what string, small, large int, factor float64, cost func(t *testing.T, size int) float64) {
	t.Helper()
	var costs [2]float64
	for i, size := range []int{small, large} {
		synctest.Test(t, func(t *testing.T) { costs[i] = cost(t, size) })
	}
	t.Logf("%s: %.1f at size %d, and %.1f at size %d", what, costs[0], small, costs[1], large)
	if costs[1] > factor*costs[0] {
		t.Errorf("%s: got %.1f times as many at size %d, want at most %v", what, costs[1]/costs[0], large, factor)
	}
}

// AllocatedKiB returns what the process allocates during step, so the test must not be parallel.
func AllocatedKiB(step func()) float64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	step()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc-before.TotalAlloc) / (1 << 10)
}

// RoundTrips puts node i far from all other nodes, and counts the round trips for which step waits one
// after another.
func RoundTrips(c *nodetest.Cluster, i int, step func()) float64 {
	const delay = 40 * time.Millisecond
	for _, k := range Others(c, i) {
		c.Delay(i, k, delay, 0)
		c.Delay(k, i, delay, 0)
	}
	began := time.Now()
	step()
	return float64(time.Since(began)) / float64(2*delay)
}
