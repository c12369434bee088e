package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// crdtSource reports the counters and sets that are open on this node.
func crdtSource() *source {
	var (
		keys    = gauge("oarlock_crdt_keys", "Keys or elements in this node's copy of a CRDT.", "kind", "name")
		entries = gauge("oarlock_crdt_entries", "Entries in this node's copy of a CRDT.", "kind", "name")
		usage   = gauge("oarlock_crdt_usage_ratio", "The size of a CRDT divided by the nearer of its limits.", "kind", "name")
		refused = counter("oarlock_crdt_refused_total", "Adds that this node refused because a CRDT was full.", "kind", "name")
		peers   = gauge("oarlock_crdt_peers", "Other nodes with which this node exchanges a CRDT.", "kind", "name", "state")
	)
	read := func(_ context.Context, n *node.Node) (samples []prometheus.Metric, _ error) {
		for _, s := range crdt.StatsOf(n) {
			name := printable.Quote(s.Name)
			samples = append(samples, keys.sample(float64(s.Keys), s.Kind, name), entries.sample(float64(s.Entries), s.Kind, name),
				usage.sample(max(float64(s.Keys)/float64(s.MaxKeys), float64(s.Entries)/float64(s.MaxEntries)), s.Kind, name),
				refused.sample(float64(s.Refused), s.Kind, name),
				peers.sample(float64(s.Peers), s.Kind, name, "reachable"), peers.sample(float64(s.Unreachable), s.Kind, name, "unreachable"))
		}
		return samples, nil
	}
	return &source{name: "crdts", families: []family{keys, entries, usage, refused, peers}, read: read}
}
