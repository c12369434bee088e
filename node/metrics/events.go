package metrics

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// ownCall marks the context of the collector's own calls, which are not counted.
type ownCall struct{}

// events holds the metrics that the node's observer feeds.
type events struct {
	calls, failures  *prometheus.CounterVec
	durations, waits *prometheus.HistogramVec
	ownerships       *prometheus.CounterVec
	syncs, rtts      prometheus.Histogram
	lastRTT          family
	methodCalls      *prometheus.CounterVec
	methodDurations  *prometheus.HistogramVec
	forwards         *prometheus.CounterVec
	forwardDurations *prometheus.HistogramVec

	ops   sync.Map // from opKey to *opMetrics
	peers sync.Map // from a node's UUID to its last round-trip time
}

type opKey struct {
	op    string
	waits bool
}

// opMetrics are the series of one kind of call.
type opMetrics struct {
	label        string
	ok, failures prometheus.Counter
	duration     prometheus.Observer
}

func newEvents() *events {
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	latency := func(name, help string) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: name, Help: help,
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}}
	}
	e := &events{
		calls:     counters("oarlock_calls_total", "Calls that have ended on this node.", "op", "outcome"),
		failures:  counters("oarlock_call_failures_total", "Calls that the cluster failed to serve.", "op"),
		durations: prometheus.NewHistogramVec(latency("oarlock_call_duration_seconds", "Duration of calls that do not queue behind a holder."), []string{"op"}),
		waits: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "oarlock_acquire_duration_seconds", Help: "Duration of calls that may queue behind a holder.",
			Buckets: []float64{.001, .005, .025, .1, .5, 2.5, 10, 60, 300, 1800},
		}, []string{"op"}),
		ownerships: counters("oarlock_ownership_changes_total", "Shards that this node gained or lost.", "change", "cause"),
		syncs:      prometheus.NewHistogram(latency("oarlock_disk_sync_duration_seconds", "Duration of the syncs that writes wait for.")),
		rtts:       prometheus.NewHistogram(latency("oarlock_peer_rtt_seconds", "Round-trip time of gossip probes.")),
		lastRTT:    gauge("oarlock_peer_last_rtt_seconds", "Round-trip time of the last probe that a live peer answered.", "peer"),

		methodCalls:     counters("oarlock_method_calls_total", "Calls to the owner of a key that have ended on this node.", "method", "outcome"),
		methodDurations: prometheus.NewHistogramVec(latency("oarlock_method_duration_seconds", "Duration of calls to the owner of a key, including the handler."), []string{"method"}),

		forwards:         counters("oarlock_forwarded_requests_total", "HTTP requests that this node has forwarded, or has tried to.", "outcome"),
		forwardDurations: prometheus.NewHistogramVec(latency("oarlock_forward_duration_seconds", "Duration of forwarded HTTP requests, including the handler."), []string{"outcome"}),
	}
	// Prometheus misses the first increase of a series that does not start at zero.
	for _, cause := range []node.OwnershipCause{node.CauseFirst, node.CauseHandover, node.CauseFailover} {
		e.ownerships.WithLabelValues("gained", string(cause))
	}
	for _, cause := range []node.OwnershipCause{
		node.CauseRebalance, node.CauseDrain, node.CauseShutdown,
		node.CauseLeaseExpired, node.CauseDiskStalled, node.CauseSuperseded, node.CauseStopped,
	} {
		e.ownerships.WithLabelValues("lost", string(cause))
	}
	return e
}

func (e *events) collectors() []prometheus.Collector {
	return []prometheus.Collector{e.calls, e.failures, e.durations, e.waits, e.ownerships, e.syncs, e.rtts, e.methodCalls, e.methodDurations, e.forwards, e.forwardDurations}
}

func (e *events) observer() node.Observer {
	return node.Observer{
		Call: e.call,
		Ownership: func(c node.OwnershipChange) {
			change := "lost"
			if c.Gained {
				change = "gained"
			}
			e.ownerships.WithLabelValues(change, string(c.Cause)).Inc()
		},
		Sync: func(took time.Duration) { e.syncs.Observe(took.Seconds()) },
		Ping: func(peer string, rtt time.Duration) {
			e.rtts.Observe(rtt.Seconds())
			e.peers.Store(peer, rtt)
		},
	}
}

func (e *events) call(ctx context.Context, c node.Call) func(node.Outcome, error) {
	if ctx.Value(ownCall{}) != nil {
		return nil
	}
	m, began := e.op(opKey{c.Op, c.Waits}), time.Now()
	method := c.Method // The closure would otherwise copy all of c.
	return func(o node.Outcome, _ error) {
		took := time.Since(began).Seconds()
		m.duration.Observe(took)
		if method != "" {
			e.methodCalls.WithLabelValues(method, string(o)).Inc()
			e.methodDurations.WithLabelValues(method).Observe(took)
		}
		if o == node.OutcomeOK {
			m.ok.Inc()
			return
		}
		e.calls.WithLabelValues(m.label, string(o)).Inc()
		if o.Failed() {
			m.failures.Inc()
		}
	}
}

// op returns the series of a kind of call, and creates them at its first use.
func (e *events) op(key opKey) *opMetrics {
	if m, ok := e.ops.Load(key); ok {
		return m.(*opMetrics)
	}
	label, durations := strings.ReplaceAll(key.op, " ", "_"), e.durations
	if key.waits {
		durations = e.waits
	}
	m := &opMetrics{
		label:    label,
		ok:       e.calls.WithLabelValues(label, string(node.OutcomeOK)),
		failures: e.failures.WithLabelValues(label),
		duration: durations.WithLabelValues(label),
	}
	e.ops.Store(key, m)
	return m
}

// collect emits the metrics, and forgets the peers that are gone.
func (e *events) collect(ch chan<- prometheus.Metric, members []node.Member) {
	for _, m := range e.collectors() {
		m.Collect(ch)
	}
	names := map[string]string{}
	for _, m := range members {
		if m.State == node.MemberAlive || m.State == node.MemberSuspect {
			names[m.ID] = printable.Quote(m.Name)
		}
	}
	slowest := map[string]time.Duration{} // Names need not be unique.
	for id, rtt := range e.peers.Range {
		if name, ok := names[id.(string)]; ok {
			slowest[name] = max(slowest[name], rtt.(time.Duration))
		} else {
			e.peers.Delete(id)
		}
	}
	for name, rtt := range slowest {
		ch <- e.lastRTT.sample(rtt.Seconds(), name)
	}
}
