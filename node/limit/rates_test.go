package limit_test

import (
	"context"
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

// waitFor calls Wait again and again for a time, and returns the number of tokens that it got.
func waitFor(ctx context.Context, l *limit.Limiter, d time.Duration) (tokens int) {
	ctx, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(d, cancel).Stop()
	for l.Wait(ctx, "acme", 1) == nil {
		tokens++
	}
	return tokens
}

// After a change of the rate, Wait sleeps between its requests and follows the new rate. A Wait that did not sleep
// would stop virtual time on the owner, and hang this test.
func TestLimiter_Wait_ChangedRate(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.Node(c.AwaitOwner(c.Node(0).Shard("acme").ID()))
		for _, count := range []int{10, 2, 100, 1} {
			l := limiter(t, owner, limit.Rate{Count: count, Per: time.Second, Burst: 1}, nil)
			if got, want := waitFor(t.Context(), l, 5*time.Second), 5*count; got < want-count/10-1 || got > want+2 {
				t.Errorf("%d a second: got %d tokens in 5s, want about %d", count, got, want)
			}
		}
	})
}

// While a lower rate is rolled out, the nodes with the old rate do not starve the nodes with the new rate.
func TestLimiter_Wait_TwoRates(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		high := limiter(t, c.Node(0), limit.Rate{Count: 10, Per: time.Second, Burst: 1}, nil)
		low := limiter(t, c.Node(1), limit.Rate{Count: 2, Per: time.Second, Burst: 1}, nil)
		highTokens := make(chan int)
		go func() { highTokens <- waitFor(t.Context(), high, 10*time.Second) }() // stops after 10 s
		gotLow := waitFor(t.Context(), low, 10*time.Second)
		if gotHigh := <-highTokens; gotLow < 10 || gotHigh < 10 || gotLow+gotHigh > 101 {
			t.Errorf("got %d tokens at the low rate and %d at the high rate, want at least 10 each and at most 101 in all", gotLow, gotHigh)
		}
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
