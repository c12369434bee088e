package admin

import (
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
)

// rebuildProspects says what becomes of the replicas on nodes that are down. The first result reports
// whether some of them can be rebuilt. The warnings name the nodes with replicas that no other node can take.
func rebuildProspects(h node.Health) (possible bool, warnings []string) {
	// A new node restores no quorum, so it must not be the advice during an outage.
	if h.Verdict == node.VerdictUnavailable {
		return false, nil
	}
	for _, m := range h.Members {
		// A node that is only shutting down still moves its own replicas.
		if m.State == node.MemberAlive {
			continue
		}
		stranded := false
		for _, s := range h.Shards {
			// The system shard may shrink instead.
			if s.Shard == 0 || !hasReplicaOn(s, m.ID) {
				continue
			}
			hasSpare := slices.ContainsFunc(h.Members, func(other node.MemberHealth) bool {
				return takesReplicas(other) && !hasReplicaOn(s, other.ID)
			})
			possible = possible || hasSpare
			stranded = stranded || !hasSpare
		}
		cure := "start that node, or add a node"
		if m.Removed {
			cure = "add a node"
		}
		if stranded {
			warnings = append(warnings, fmt.Sprintf("no spare node can take the replicas of node %s: %s", m.Label(), cure))
		}
	}
	return possible, warnings
}

func hasReplicaOn(s node.ShardHealth, id string) bool {
	return slices.ContainsFunc(s.Replicas, func(r node.ReplicaHealth) bool { return r.Node == id })
}

func takesReplicas(m node.MemberHealth) bool {
	isExcluded := m.NoReplicas || m.Draining || m.Removed
	return m.Up && !m.DiskLow && !isExcluded
}
