package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
)

// forwardObserver returns what counts the requests that this node forwards.
func (e *events) forwardObserver() func(hop.Outcome, time.Duration) {
	counters := map[hop.Outcome]prometheus.Counter{}
	for _, o := range []hop.Outcome{hop.Answered, hop.Unavailable, hop.Invalid, hop.Unknown, hop.Interrupted, hop.Canceled} {
		counters[o] = e.forwards.WithLabelValues(string(o))
	}
	return func(o hop.Outcome, took time.Duration) {
		counters[o].Inc()
		e.forwardDurations.WithLabelValues(string(o)).Observe(took.Seconds())
	}
}
