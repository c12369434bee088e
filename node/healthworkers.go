package node

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// steadyWorkers returns the members that are up and have run Own for a minute. It omits younger workers,
// so that a start or a rollout causes no warning, and nodes of release 0.8.0 or earlier.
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
func (h *Health) unattendedWarnings(workers []MemberHealth) (all []string) {
	shards := map[string][]string{} // by cause
	for _, s := range h.Shards {
		if s.Unattended {
			cause := whyUnattended(s, workers)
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
func whyUnattended(s ShardHealth, workers []MemberHealth) string {
	switch {
	case slices.ContainsFunc(workers, func(m MemberHealth) bool { return m.ID == s.Owner }):
		return "their owners have no free slot: raise OwnOptions.Max, add workers, or fix a callback that does not return"
	case !slices.ContainsFunc(workers, MemberHealth.mayOwn):
		return "only nodes that drain or have NoReplicas call Own: call Own on nodes with replicas, or use a pool"
	}
	return "their owners do not call Own: call Own on more nodes with replicas, and check that the workers are fit and have disk space"
}

// surplusWarnings names the workers that have no shard because there are too few shards. One spare worker
// is a common reserve, and a single shard is the way to run one active worker with standbys.
func (h *Health) surplusWarnings(workers []MemberHealth) []string {
	var idle []string
	shards, eligible := h.Shards[1:], 0
	for _, m := range workers {
		if !m.mayOwn() {
			continue
		}
		eligible++
		if !slices.ContainsFunc(shards, func(s ShardHealth) bool { return s.Owner == m.ID }) {
			idle = append(idle, m.Label())
		}
	}
	if len(shards) == 1 || eligible <= len(shards)+1 {
		return nil
	}
	return []string{fmt.Sprintf("%d workers run Own for only %d shards, so %s have no shard: run fewer workers, or use a pool, which can have more partitions",
		eligible, len(shards), listNodes(idle))}
}
