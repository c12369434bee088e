package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// limitSource reports the rate limiters of package limit.
func limitSource() *source {
	var (
		calls   = counter("oarlock_limit_calls_total", "Calls of a rate limiter on this node.", "limiter", "outcome")
		buckets = gauge("oarlock_limit_buckets", "Rate limit buckets that the node holds for its shards.")
	)
	read := func(_ context.Context, n *node.Node) ([]prometheus.Metric, error) {
		limits := bridge.Of(n).RateLimits
		samples := []prometheus.Metric{buckets.sample(float64(limits.Buckets()))}
		for _, c := range limits.Calls() {
			samples = append(samples, calls.sample(float64(c.Count), printable.Quote(c.Limiter), c.Outcome))
		}
		return samples, nil
	}
	return &source{name: "limits", families: []family{calls, buckets}, read: read}
}
