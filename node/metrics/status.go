package metrics

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// local is what a node knows without asking its disk or other nodes.
type local struct {
	node.Status
	node.Stats
	badValues   []node.BadValue
	certificate error
	failures    []failedWork
	sets        []work.Summary
	tasks       []bridge.TaskStats
	loops       map[string]*loops.Local

	damagedFiles, differentReplicas int
}

// A statusFamily is a metric that is computed from the node's own memory.
type statusFamily struct {
	family
	values func(v local, emit emitFunc)
}

type emitFunc func(value float64, labels ...string)

func (f statusFamily) collect(ch chan<- prometheus.Metric, v local) {
	f.values(v, func(value float64, labels ...string) { ch <- f.sample(value, labels...) })
}

// single returns a family with one series.
func single[T int | uint32 | uint64 | float64](f family, value func(local) T) statusFamily {
	return statusFamily{f, func(v local, emit emitFunc) { emit(float64(value(v))) }}
}

// shards returns a family that counts the shards that match, including the system shard.
func shards(name, help string, match func(node.ShardStatus) bool) statusFamily {
	return single(gauge(name, help), func(v local) (count int) {
		for _, s := range v.Shards {
			if match(s) {
				count++
			}
		}
		return count
	})
}

func statusFamilies() []statusFamily {
	return []statusFamily{
		{gauge("oarlock_node_info", "Always 1. The labels identify the node.", "node", "node_id", "cluster_id"), func(v local, emit emitFunc) {
			emit(1, printable.Quote(v.Name), printable.Quote(v.ID), printable.Quote(v.Cluster))
		}},
		{gauge("oarlock_node_state", "1 for the state that the node is in.", "state"), func(v local, emit emitFunc) {
			for s := node.StateStarting; s <= node.StateClosed; s++ {
				emit(oneIf(s == v.State), s.String())
			}
		}},
		{gauge("oarlock_members", "Nodes that this node knows of, by their state in gossip.", "state"), members},
		{gauge("oarlock_member_unfit", "1 for each running node that is unfit for work.", "member", "reason"), unfitMembers},
		{gauge("oarlock_live_value_invalid", "Records that Live values on this node refuse.", "shard"), badValues},
		single(gauge("oarlock_certificate_problem", "1 while the node's certificate or its renewal is unusable."), func(v local) float64 { return oneIf(v.certificate != nil) }),
		{gauge("oarlock_damage", "Damaged files of this node, and its replicas that differ from the others.", "kind"), damage},
		single(gauge("oarlock_insecure", "1 if the node accepts plaintext."), func(v local) float64 { return oneIf(v.Insecure) }),
		single(gauge("oarlock_jobs_held", "1 while jobs are held after a restore or a recovery."), func(v local) float64 { return oneIf(v.JobsHeld) }),
		single(gauge("oarlock_format_version", "The cluster's format version."), func(v local) uint32 { return v.FormatInUse }),

		{gauge("oarlock_failover_seconds", "Estimated failover time of a shard under the current conditions.", "cause"), func(v local, emit emitFunc) {
			emit(v.Failover.Time.Seconds(), cmp.Or(v.Failover.Cause, "calm"))
		}},
		single(gauge("oarlock_session_ttl_seconds", "Current TTL of this node's sessions."), func(v local) float64 { return v.Failover.SessionTTL.Seconds() }),
		single(gauge("oarlock_run_queue_delay_seconds", "How long a goroutine waits for a processor after I/O."), func(v local) float64 { return v.Failover.RunQueue.Seconds() }),

		shards("oarlock_shards", "Shards of the cluster.", func(node.ShardStatus) bool { return true }),
		shards("oarlock_shards_owned", "Shards that this node owns.", func(s node.ShardStatus) bool { return s.Owned }),
		shards("oarlock_shards_waiting", "Shards of this node for which an Own callback cannot start.", func(s node.ShardStatus) bool { return s.Waits }),

		byWork(gauge("oarlock_work_failing", "Callbacks and tasks that keep failing on this node.", "kind", "name"), func(w failedWork) int { return w.failing }),
		bySet(gauge("oarlock_work_working", "Keys, partitions and shards on this node whose run has lasted 10 s or returned nil.", "kind", "name"), func(s work.Summary) int { return s.Working }),
		bySet(gauge("oarlock_work_awaited", "1 while this node's probes fail because no run has worked yet.", "kind", "name"), awaited),
		byWork(counter("oarlock_work_failures_total", "Runs of callbacks and tasks that failed.", "kind", "name"), func(w failedWork) uint64 { return w.total }),

		{counter("oarlock_loop_keys_total", "Calls of a loop's Do on this node.", "loop", "result"), loopKeys},

		{gauge("oarlock_tasks", "Tasks on this node.", "set", "state"), taskStates},
		byTaskSet("oarlock_task_restarts_total", "Runs that ended for another run, after a failure, a new value or Restart.", func(s bridge.TaskStats) uint64 { return s.Restarts }),
		byTaskSet("oarlock_task_moves_total", "Runs that ended because this node handed their key over or lost it.", func(s bridge.TaskStats) uint64 { return s.Moves }),
		byTaskSet("oarlock_task_failed_stops_total", "Runs that failed after their context had ended.", func(s bridge.TaskStats) uint64 { return s.FailedStops }),

		single(gauge("oarlock_sessions", "Sessions that this node has open."), func(v local) int { return v.Sessions }),
		single(gauge("oarlock_holds", "Locks, permits, leaderships and runs that this node holds."), func(v local) int { return v.Holds }),
		single(gauge("oarlock_oldest_lock_age_seconds", "Age of the oldest lock or permit that the service holds on this node."), func(v local) float64 { return v.OldestLock.Seconds() }),
		single(gauge("oarlock_oldest_run_age_seconds", "Age of the oldest run of a job on this node."), func(v local) float64 { return v.OldestRun.Seconds() }),
		single(counter("oarlock_sessions_lost_total", "Sessions of this node that were lost."), func(v local) uint64 { return v.SessionsLost }),
		single(counter("oarlock_holds_lost_total", "Holds lost with their session, by MaxHold or by a forced release."), func(v local) uint64 { return v.HoldsLost }),

		single(counter("oarlock_calls_refused_total", "Calls refused because of overload."), func(v local) uint64 { return v.CallsRefused }),
		single(counter("oarlock_call_retries_total", "Attempts of calls beyond the first."), func(v local) uint64 { return v.Retries }),
		single(counter("oarlock_entries_proposed_total", "Log entries that this node proposed."), func(v local) uint64 { return v.Proposals }),
		single(counter("oarlock_entries_applied_total", "Log entries that this node's replicas applied."), func(v local) uint64 { return v.Entries }),
		single(counter("oarlock_handshakes_failed_total", "Connections that failed because of a secret or certificate."), func(v local) uint64 { return v.HandshakesFailed }),
		single(counter("oarlock_cluster_name_mismatches_total", "Gossip that was refused because of ClusterName."), func(v local) uint64 { return v.ClusterNameMismatches }),

		single(gauge("oarlock_disk_problem", "1 while the disk is stalled or nearly full."), func(v local) float64 { return oneIf(v.Disk != "") }),
		single(counter("oarlock_disk_stalls_total", "Disk waits longer than StallTimeout."), func(v local) uint64 { return v.DiskStalls }),
	}
}

func members(v local, emit emitFunc) {
	count := map[node.MemberState]float64{node.MemberAlive: 0, node.MemberSuspect: 0, node.MemberFailed: 0, node.MemberLeft: 0}
	for _, m := range v.Members {
		count[m.State]++
	}
	for state, n := range count {
		emit(n, state.String())
	}
}
