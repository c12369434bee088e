package metrics

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	_ "github.com/oarlock/oarlock/node/internal/upper/taskstore" // Health then finds the task sets that no process opens.
)

// sources returns the groups of metrics that are read from the disk or from other nodes.
func sources() []*source {
	return []*source{healthSource(), diskSource(), cronSource(), poolSource(), entitySource(), backupSource(), verifySource(), limitSource(), crdtSource(), loopSource()}
}

func healthSource() *source {
	var (
		verdict    = gauge("oarlock_health", "1 for the cluster's verdict, as this node sees it.", "verdict")
		tolerance  = gauge("oarlock_failure_tolerance", "How many more nodes may fail before a shard loses its quorum.")
		ownerless  = gauge("oarlock_shards_without_owner", "Shards whose owner does not answer this node.")
		degraded   = gauge("oarlock_shards_degraded", "Shards with a replica that is down or lags.")
		lagging    = gauge("oarlock_member_lagging_replicas", "Replicas of a live node that do not follow the log.", "member")
		replicas   = gauge("oarlock_replication_factor", "Replicas that each shard should have.")
		zones      = gauge("oarlock_zones", "Zones of the nodes that have replicas.")
		inOneZone  = gauge("oarlock_shards_with_majority_zone", "Shards with most of their voters in one zone.")
		unattended = gauge("oarlock_shards_unattended", "Shards that have had no callback for a minute, although some node runs Own.")
		findings   = gauge("oarlock_findings", "Faults that Health reports, with the alert that covers them.", "code", "name", "alert")
	)
	read := func(ctx context.Context, n *node.Node) ([]prometheus.Metric, error) {
		h, err := n.Health(ctx)
		if err != nil {
			return nil, err
		}
		var samples []prometheus.Metric
		for _, v := range []node.Verdict{node.VerdictHealthy, node.VerdictDegraded, node.VerdictUnavailable} {
			samples = append(samples, verdict.sample(oneIf(h.Verdict == v), string(v)))
		}
		for labels, count := range countFindings(h) {
			samples = append(samples, findings.sample(count, labels[:]...))
		}
		if len(h.Shards) == 0 {
			// Zeros from a node without a cluster would hide an outage that all other nodes report.
			return samples, nil
		}
		var without, down, concentrated, idle float64
		for _, s := range h.Shards {
			without += oneIf(s.Owner == "")
			down += oneIf(slices.ContainsFunc(s.Replicas, func(r node.ReplicaHealth) bool { return !r.Up }))
			concentrated += oneIf(s.MajorityZone != "")
			idle += oneIf(s.Unattended)
		}
		for name, count := range laggingByName(h) {
			samples = append(samples, lagging.sample(count, name))
		}
		samples = append(samples, replicas.sample(float64(h.Replicas)), zones.sample(countZones(h)), inOneZone.sample(concentrated), unattended.sample(idle))
		return append(samples, tolerance.sample(float64(h.FailureTolerance)), ownerless.sample(without), degraded.sample(down)), nil
	}
	return &source{name: "health", families: []family{verdict, tolerance, ownerless, degraded, lagging, replicas, zones, inOneZone, unattended, findings}, read: read}
}

// countFindings counts by code, name and alert. Health limits the findings of each code, and with them the series. The
// alert is a label so that its rule needs no list of codes, and covers those of newer releases.
func countFindings(h node.Health) map[[3]string]float64 {
	counts := map[[3]string]float64{}
	for _, f := range h.Findings {
		labels := [3]string{f.Code, "", f.Alert}
		if f.Name != "" {
			labels[1] = printable.Quote(f.Name)
		}
		counts[labels]++
	}
	return counts
}

// laggingByName counts the lagging replicas. Names need not be unique.
func laggingByName(h node.Health) map[string]float64 {
	counts := map[string]float64{}
	for _, m := range h.Members {
		if m.Lagging > 0 {
			counts[printable.Quote(m.Label())] += float64(m.Lagging)
		}
	}
	return counts
}

func countZones(h node.Health) float64 {
	zones := map[string]bool{}
	for _, m := range h.Members {
		if m.Replicas > 0 && m.Zone != "" {
			zones[m.Zone] = true
		}
	}
	return float64(len(zones))
}

func diskSource() *source {
	var (
		database   = gauge("oarlock_disk_used_bytes", "Size of the node's database.")
		free       = gauge("oarlock_disk_free_bytes", "Free space on the volume of the data directory.")
		total      = gauge("oarlock_disk_size_bytes", "Size of the volume of the data directory.")
		freeInodes = gauge("oarlock_disk_free_inodes", "Free inodes on the volume of the data directory.")
		inodes     = gauge("oarlock_disk_inodes", "Inodes of the volume of the data directory.")
	)
	read := func(_ context.Context, n *node.Node) ([]prometheus.Metric, error) {
		u, err := n.DiskUsage()
		if err != nil || u == (node.DiskUsage{}) { // A node without a directory has no such series.
			return nil, err
		}
		samples := []prometheus.Metric{database.sample(float64(u.Database)), free.sample(float64(u.Free)), total.sample(float64(u.Total))}
		if u.Inodes > 0 {
			samples = append(samples, freeInodes.sample(float64(u.FreeInodes)), inodes.sample(float64(u.Inodes)))
		}
		return samples, nil
	}
	return &source{name: "disk", families: []family{database, free, total, freeInodes, inodes}, read: read}
}

func cronSource() *source {
	var (
		schedules = gauge("oarlock_cron_schedules", "Schedules of the cluster.", "state")
		overdue   = gauge("oarlock_cron_overdue_schedules", "Schedules whose due time has passed without a completed run.", "state")
		longest   = gauge("oarlock_cron_overdue_seconds", "How long the most overdue schedule has been due.", "state")
	)
	read := func(ctx context.Context, n *node.Node) ([]prometheus.Metric, error) {
		all, err := cron.List(ctx, n)
		if err != nil && len(all) == 0 {
			return nil, err
		}
		var samples []prometheus.Metric
		for _, state := range []string{"waiting", "running", "paused"} {
			var (
				count, late float64
				most        time.Duration
			)
			for _, s := range all {
				if stateLabel(s.State()) == state {
					count, late, most = count+1, late+oneIf(s.Overdue > 0), max(most, s.Overdue)
				}
			}
			samples = append(samples, schedules.sample(count, state), overdue.sample(late, state), longest.sample(most.Seconds(), state))
		}
		return samples, err
	}
	return &source{name: "cron", families: []family{schedules, overdue, longest}, read: read}
}

// stateLabel merges the states in which a schedule waits for a run, so that one alert covers all of them.
func stateLabel(state cron.ScheduleState) string {
	if state == cron.StateRunning || state == cron.StatePaused {
		return string(state)
	}
	return "waiting"
}

func backupSource() *source {
	last := gauge("oarlock_last_backup_timestamp_seconds", "When the cluster's last complete backup began, or 0 if there is none.")
	read := func(ctx context.Context, n *node.Node) ([]prometheus.Metric, error) {
		t, err := n.LastBackup(ctx)
		if err != nil {
			return nil, err
		}
		return []prometheus.Metric{last.sample(float64(max(t.Unix(), 0)))}, nil
	}
	return &source{name: "backup", families: []family{last}, read: read}
}
