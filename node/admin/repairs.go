package admin

import (
	"slices"

	"github.com/oarlock/oarlock/node"
)

// A repair is the card of a node that is down with replicas.
type repair struct {
	node.Repair
	ID, Name string
	Shards   []int // whose replicas are still assigned to the node
	Removed  bool
}

func repairsOf(h node.Health) (all []repair) {
	for _, m := range h.Members {
		if !isDown(m) || m.Repair.Step == "" {
			continue
		}
		r := repair{Repair: m.Repair, ID: m.ID, Name: m.Label(), Removed: m.Removed}
		for _, s := range h.Shards {
			if hasReplicaOn(s, m.ID) {
				r.Shards = append(r.Shards, s.Shard)
			}
		}
		all = append(all, r)
	}
	return all
}

// HasCard reports whether the card of a node shows the step, so that the page need not repeat it.
func (v view) HasCard(next string) bool {
	return slices.ContainsFunc(v.Repairs, func(r repair) bool { return r.Next == next })
}

// isDown is false for a suspect, which often is only slow, and for a node that is shutting down, which
// still moves its own replicas.
func isDown(m node.MemberHealth) bool {
	return m.State == node.MemberFailed || m.State == node.MemberLeft
}

// hasRunningNamesake reports whether a running node has the name of a node that is down.
func hasRunningNamesake(h node.Health, down node.MemberHealth) bool {
	return slices.ContainsFunc(h.Members, func(m node.MemberHealth) bool { return !isDown(m) && m.Label() == down.Label() })
}

func hasReplicaOn(s node.ShardHealth, id string) bool {
	return slices.ContainsFunc(s.Replicas, func(r node.ReplicaHealth) bool { return r.Node == id })
}
