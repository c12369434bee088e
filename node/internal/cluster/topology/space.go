package topology

import (
	"slices"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// UpdateFull marks the shards that write to a nearly full disk that some shard needs for its
// quorum. The marked shards reject new records, even those that could do without that disk, because
// once the disk is full its node fails with all of its replicas.
func (c *Cluster) UpdateFull() {
	shards, needed := c.Shards, map[string]bool{}
	for _, s := range shards {
		for _, node := range lowSpaceNodesInQuorum(s.Layout(), c.peers.Gossip.Member) {
			needed[node] = true
		}
	}
	for _, s := range shards {
		full := slices.ContainsFunc(s.Present(), func(r *wire.Replica) bool { return needed[r.GetNode()] })
		if s.Full.Swap(full) != full && full {
			c.rt.Log.Warn("a quorum depends on a disk that is nearly full: the shard rejects new records", "shard", s.ID)
		}
	}
}

// lowSpaceNodesInQuorum returns the nodes of the set whose disks are nearly full, if the shard
// might have no quorum without them. Leaving replicas vote until the new ones have caught up, and
// the actual voters are not known here, so every unavailable replica counts as a lost voter.
func lowSpaceNodesInQuorum(set *wire.ReplicaSet, member func(node string) (membership.Member, bool)) (low []string) {
	healthy := len(set.GetReplicas())
	for _, r := range allReplicasIn(set) {
		switch m, ok := member(r.GetNode()); {
		case !ok || m.State != membership.Alive:
			healthy--
		case m.Low:
			low = append(low, r.GetNode())
			healthy--
		}
	}
	if healthy > len(set.GetReplicas())/2 {
		return nil
	}
	return low
}
