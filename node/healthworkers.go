package node

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// rolloutOverlap is how long a rollout may run a new worker beside the old one. Kubernetes gives a step of
// a rollout that long by default.
const rolloutOverlap = 10 * time.Minute

// steadyWorkers returns the members that are up and have run Own for a minute. It omits younger workers,
// so that a start or a rollout causes no warning.
func (n *Node) steadyWorkers(members []MemberHealth) (workers []MemberHealth) {
	for _, m := range members {
		if record, _ := n.peers.Gossip.Member(m.ID); record.SteadyWorker && m.Up {
			workers = append(workers, m)
		}
	}
	return workers
}

// mayOwn reports whether the cluster gives shards to the node.
func (m MemberHealth) mayOwn() bool { return !m.NoReplicas && !m.Draining && !m.Removed }

// unattendedWarnings names the shards for which no callback of Own runs. Shards with the same cause share
// a warning.
func (n *Node) unattendedWarnings(h *Health, workers []MemberHealth) (all []string) {
	shards := map[string][]string{} // by cause
	for _, s := range h.Shards {
		if s.Unattended {
			cause := n.whyUnattended(s, workers)
			shards[cause] = append(shards[cause], strconv.Itoa(s.Shard))
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(shards)) {
		numbers := shards[cause]
		list := strings.Join(numbers[:min(len(numbers), maxListed)], ", ")
		if len(numbers) > maxListed {
			list += ", ..."
		}
		all = append(all, fmt.Sprintf("no callback of Own has run for a minute on %d of %d shards (%s), because %s", len(numbers), len(h.Shards)-1, list, cause))
	}
	return all
}

// whyUnattended returns the cause and its cure.
func (n *Node) whyUnattended(s ShardHealth, workers []MemberHealth) string {
	owner, _ := n.peers.Gossip.Member(s.Owner)
	switch {
	case slices.ContainsFunc(workers, func(m MemberHealth) bool { return m.ID == s.Owner }):
		return "their owners have no free slot: raise OwnOptions.Max, add workers, or fix a callback that does not return"
	case !slices.ContainsFunc(workers, MemberHealth.mayOwn):
		return "only nodes that drain or have NoReplicas call Own: call Own on nodes with replicas, or use a pool"
	case owner.Runs: // Placement takes the owner for a worker, so the shard will not move by itself.
		return "their owners do not call Own, but attract shards with a call handler, a task set, entities or the etcd API: call Own on those nodes too, or run that work only on nodes that call Own"
	}
	return "their owners do not call Own: call Own on more nodes with replicas, and check that the workers are fit and have disk space"
}

// surplusWarnings names the workers that have no shard because there are too few shards. One spare worker
// is a common reserve, and a single shard is the way to run one active worker with standbys.
func (n *Node) surplusWarnings(shards []ShardHealth, workers []MemberHealth) []string {
	var idle []string
	eligible := slices.DeleteFunc(slices.Clone(workers), func(m MemberHealth) bool { return !m.mayOwn() })
	for _, m := range eligible {
		if !slices.ContainsFunc(shards, func(s ShardHealth) bool { return s.Owner == m.ID }) {
			idle = append(idle, m.Label())
		}
	}
	hasSurplus := len(shards) > 1 && len(eligible) > len(shards)+1
	if !hasSurplus || n.mayBeSurge(eligible, len(shards)) {
		return nil
	}
	return []string{fmt.Sprintf("%d workers run Own for only %d shards, so %s have no shard: run fewer workers, or use a pool, which can have more partitions",
		len(eligible), len(shards), listNodes(idle))}
}

// mayBeSurge reports whether a rollout can explain a surplus: some worker is young, and no release has over
// a quarter more workers than shards. The quarter is the default surge of Kubernetes, and covers programs
// that set no Release.
func (n *Node) mayBeSurge(workers []MemberHealth, shards int) bool {
	inRelease, most := map[string]int{}, 0
	for _, m := range workers {
		record, _ := n.peers.Gossip.Member(m.ID)
		inRelease[record.Release]++
		most = max(most, inRelease[record.Release])
	}
	young := func(m MemberHealth) bool { return n.peers.KnownUptime(m.ID) < rolloutOverlap }
	return most <= shards+(shards+3)/4 && slices.ContainsFunc(workers, young)
}
