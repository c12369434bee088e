package planner

import (
	"slices"

	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// NextLayout returns the next layout of a shard, with replicas on the given nodes. It uses the
// owner's report of the shard's current membership.
//
// Until the new replicas have caught up, voters on other nodes are only marked as leaving. They are
// not removed, so the next layout can restore them unchanged if the new replicas are lost first.
// Once a replica is neither wanted nor leaving, its ID is never used again, because the replica may
// be removed and its data deleted at any later time.
func NextLayout(old *wire.ReplicaSet, nodes []string, report *wire.Identity) *wire.ReplicaSet {
	next := &wire.ReplicaSet{Generation: old.GetGeneration() + 1, Next: nextReplicaID(old), ReplicasSetting: old.GetReplicasSetting(), Recovery: old.GetRecovery()}
	former := slices.Concat(old.GetReplicas(), old.GetLeaving())
	allCaughtUp := true
	for _, node := range nodes {
		r := &wire.Replica{Node: node}
		if i := slices.IndexFunc(former, func(r *wire.Replica) bool { return r.GetNode() == node }); i >= 0 {
			r.Id = former[i].GetId()
			allCaughtUp = allCaughtUp && (isVoter(old, r.Id, report) || caughtUp(old, report))
		} else {
			r.Id, allCaughtUp = next.Next, false
			next.Next++
		}
		next.Replicas = append(next.Replicas, r)
	}
	for _, r := range former {
		if !allCaughtUp && !slices.Contains(nodes, r.GetNode()) && isVoter(old, r.GetId(), report) {
			next.Leaving = append(next.Leaving, r)
		}
	}
	return next
}

// dropLeavingReplicas appends a move that drops the leaving replicas of each shard whose new
// replicas have caught up. It skips shards that already have a move.
func dropLeavingReplicas(moves []place.Move, shards []place.Shard, sets []*wire.ReplicaSet, reports []*wire.Identity) []place.Move {
	for s, set := range sets {
		moved := slices.ContainsFunc(moves, func(m place.Move) bool { return m.Shard == s })
		if len(set.GetLeaving()) > 0 && caughtUp(set, reports[s]) && !moved {
			moves = append(moves, place.Move{Shard: s, Nodes: shards[s].Nodes, Why: "the new replicas have caught up"})
		}
	}
	return moves
}

// isVoter reports whether a replica of the set is known to be a voter. A voter remains one for as
// long as it is in the layout.
func isVoter(set *wire.ReplicaSet, replica uint64, report *wire.Identity) bool {
	return report.GetLaidOut() == set.GetGeneration() || slices.Contains(report.GetReplicas(), replica) ||
		slices.ContainsFunc(set.GetLeaving(), func(r *wire.Replica) bool { return r.GetId() == replica })
}

// caughtUp reports whether every replica that stays is a voter or is ready to become one.
func caughtUp(set *wire.ReplicaSet, report *wire.Identity) bool {
	return report.GetLaidOut() == set.GetGeneration() || report.GetCaughtUp() == set.GetGeneration() && report.GetBehind() == ""
}

// nextReplicaID returns an ID that no replica of the set's shard has ever had.
func nextReplicaID(set *wire.ReplicaSet) uint64 { return max(set.GetNext(), raft.FirstJoined) }
