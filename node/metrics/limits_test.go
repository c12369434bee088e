package metrics

import (
	"strconv"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Calls are counted by limiter and not by key, and only the first 100 names add series.
func TestCollector_Limits(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 103 {
			l, err := limit.New(c.Node(0), "\xff"+strconv.Itoa(i), limit.Rate{Count: 1, Per: time.Hour}, nil)
			if err != nil {
				t.Fatal(err)
			}
			l.Wait(t.Context(), "a", 1)
			l.Allow(t.Context(), "a", 1)
			l.Allow(t.Context(), "b", 1)
		}
		collect(t, c.Node(0))().want(t, series{
			`limit_calls_total{"\xff0",allowed}`: 2, `limit_calls_total{"\xff0",refused}`: 1, `limit_calls_total{"\xff0",no_owner}`: 0,
			"limit_calls_total{,refused}": 3, "limit_buckets{}": 206,
		})
	})
}
