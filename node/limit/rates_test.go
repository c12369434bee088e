package limit_test

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A key that has used more than the new burst starts with an empty bucket, and the nodes with the old
// rate get no tokens back.
func TestLimiter_SmallerBurst(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		daily := limiter(t, c.Node(0), limit.Rate{Count: 10_000, Per: 24 * time.Hour}, nil)
		wantAllow(t, daily, "acme", 5000, true, 5000)
		l := limiter(t, c.Node(client), limit.Rate{Count: 10, Per: time.Minute}, nil)
		if r := wantAllow(t, l, "acme", 1, false, 0); r.RetryAfter > 6*time.Second || r.ResetAfter > time.Minute {
			t.Fatalf("got %+v, want a token within 6 s", r)
		}
		time.Sleep(6 * time.Second)
		wantAllow(t, l, "acme", 1, true, 0)
		wantAllow(t, daily, "acme", 0, true, 5000)
		time.Sleep(70 * time.Second) // The new bucket must survive a sweep, although it is full.
		wantAllow(t, l, "acme", 10, true, 0)
		wantAllow(t, l, "acme", 1, false, 0)
	})
}

// A node warns once of each name that it opens with different rates.
func TestNew_WarnsOfTwoRates(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		for i, rate := range []limit.Rate{{Count: 10, Per: time.Second}, {Count: 10, Per: time.Second, Burst: 10}, {Count: 20, Per: time.Hour}, hourly(1)} {
			limiter(t, c.Node(0), rate, nil)
			time.Sleep(time.Second)
			if got := log.Count("different rates"); got != i/2 {
				t.Errorf("after %+v: got %d warnings, want %d", rate, got, i/2)
			}
		}
	})
}
