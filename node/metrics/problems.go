package metrics

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// unfitMembers reports the peers too, because a sick node may not answer its own scrapes.
func unfitMembers(v local, emit emitFunc) {
	unfit := map[[2]string]bool{} // Names need not be unique.
	for _, m := range v.Members {
		if m.Unfit != "" && (m.State == node.MemberAlive || m.State == node.MemberSuspect) {
			unfit[[2]string{printable.Quote(m.Label()), string(m.Unfit)}] = true
		}
	}
	for labels := range unfit {
		emit(1, labels[:]...)
	}
}

// badValues has no label for the key, because a scrape needs no permission.
func badValues(v local, emit emitFunc) {
	counts := map[int]int{} // by shard
	for _, bad := range v.badValues {
		counts[bad.Shard]++
	}
	for shard, count := range counts {
		emit(float64(count), strconv.Itoa(shard))
	}
}

func damage(v local, emit emitFunc) {
	emit(float64(v.damagedFiles), "file")
	emit(float64(v.differentReplicas), "replica")
}

func verifySource() *source {
	last := gauge("oarlock_last_verified_timestamp_seconds", "When the cluster's last check for damage ended, or 0 if there is none.")
	read := func(ctx context.Context, n *node.Node) ([]prometheus.Metric, error) {
		t, err := n.LastVerified(ctx)
		if err != nil {
			return nil, err
		}
		return []prometheus.Metric{last.sample(float64(max(t.Unix(), 0)))}, nil
	}
	return &source{name: "verify", families: []family{last}, read: read}
}
