package node

import (
	"slices"

	"github.com/oarlock/oarlock/node/internal/place"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// nextSet returns the next layout of a shard, with replicas on the given nodes. It uses the owner's
// report of the shard's current membership.
//
// Until the new replicas have caught up, voters on other nodes are only marked as leaving. They are
// not removed, so the next layout can restore them unchanged if the new replicas are lost first.
// Once a replica is neither wanted nor leaving, its ID is never used again, because the replica may
// be removed and its data deleted at any later time.
func nextSet(old *wire.ReplicaSet, nodes []string, said *wire.Identity) *wire.ReplicaSet {
	next := &wire.ReplicaSet{Generation: old.GetGeneration() + 1, Next: nextReplica(old)}
	former := slices.Concat(old.GetReplicas(), old.GetLeaving())
	whole := true
	for _, node := range nodes {
		r := &wire.Replica{Node: node}
		if i := slices.IndexFunc(former, func(r *wire.Replica) bool { return r.GetNode() == node }); i >= 0 {
			r.Id = former[i].GetId()
			whole = whole && (votes(old, r.Id, said) || caughtUp(old, said))
		} else {
			r.Id, whole = next.Next, false
			next.Next++
		}
		next.Replicas = append(next.Replicas, r)
	}
	for _, r := range former {
		if !whole && !slices.Contains(nodes, r.GetNode()) && votes(old, r.GetId(), said) {
			next.Leaving = append(next.Leaving, r)
		}
	}
	return next
}

// letGo appends a move that drops the leaving replicas of each shard whose new replicas have caught
// up. It skips shards that already have a move.
func letGo(moves []place.Move, shards []place.Shard, sets []*wire.ReplicaSet, said []*wire.Identity) []place.Move {
	for s, set := range sets {
		moved := slices.ContainsFunc(moves, func(m place.Move) bool { return m.Shard == s })
		if len(set.GetLeaving()) > 0 && caughtUp(set, said[s]) && !moved {
			moves = append(moves, place.Move{Shard: s, Nodes: shards[s].Nodes, Why: "the new replicas have caught up"})
		}
	}
	return moves
}

// wantedIn maps the replicas that the Raft group should have now, including leaving ones, to their
// nodes.
func wantedIn(set *wire.ReplicaSet) map[uint64]string {
	all := byID(set)
	for _, r := range set.GetLeaving() {
		all[r.GetId()] = r.GetNode()
	}
	return all
}

// votes reports whether a replica of the set is known to be a voter. A voter remains one for as
// long as it is in the layout.
func votes(set *wire.ReplicaSet, replica uint64, said *wire.Identity) bool {
	return said.GetLaidOut() == set.GetGeneration() || slices.Contains(said.GetReplicas(), replica) ||
		slices.ContainsFunc(set.GetLeaving(), func(r *wire.Replica) bool { return r.GetId() == replica })
}

// caughtUp reports whether every replica that stays is a voter or is ready to become one.
func caughtUp(set *wire.ReplicaSet, said *wire.Identity) bool {
	return said.GetLaidOut() == set.GetGeneration() || said.GetCaughtUp() == set.GetGeneration() && said.GetBehind() == ""
}

// nextReplica returns an ID that no replica of the set's shard has ever had.
func nextReplica(set *wire.ReplicaSet) uint64 { return max(set.GetNext(), raft.FirstJoined) }
