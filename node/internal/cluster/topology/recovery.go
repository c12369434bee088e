package topology

import (
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Epoch returns the epoch of the shard's Raft group, as far as this node knows; see owner.Epoch.
func (s *Shard) Epoch() uint64 { return owner.Epoch(s.Layout().GetGeneration()) }

// JobsHeld reports whether the shard was recovered and its jobs have not been resumed since. A node
// runs a replica only after it has learned of the replica's group, so an owner never misses a hold.
func (s *Shard) JobsHeld() bool { return s.ID != 0 && HoldsJobs(s.Layout()) }

// HoldsJobs is Shard.JobsHeld for the layout of a user shard.
func HoldsJobs(set *wire.ReplicaSet) bool {
	return owner.Epoch(set.GetGeneration()) > 0 && !set.GetRecovery().GetJobsResumed()
}

// current returns a layout from the shard map, unless a recovery has replaced that layout's group. A
// recovery cannot rely on the system shard, so its layout reaches the map only with the next change.
func (s *Shard) current(stored *wire.ReplicaSet) *wire.ReplicaSet {
	if s.Epoch() > owner.Epoch(stored.GetGeneration()) {
		return s.Layout()
	}
	return stored
}

// supersedes reports whether next replaces old. A layout that a client of format 5 has stored lacks
// the description of its recovery, so the complete layout replaces it.
func supersedes(next, old *wire.ReplicaSet) bool {
	if next.GetGeneration() == old.GetGeneration() {
		return next.GetRecovery() != nil && old.GetRecovery() == nil
	}
	return next.GetGeneration() > old.GetGeneration()
}

// Layouts returns the newest layouts that this node knows, by shard.
func (c *Cluster) Layouts() []*wire.ReplicaSet {
	all := make([]*wire.ReplicaSet, len(c.Shards))
	for i, s := range c.Shards {
		all[i] = s.Layout()
	}
	return all
}

// LearnAll is Learn for the layouts of another node, by shard.
func (c *Cluster) LearnAll(layouts []*wire.ReplicaSet) {
	var newer []*Shard
	for i, set := range layouts {
		if s := c.Shard(i); s != nil && len(set.GetReplicas()) > 0 && s.adoptLayout(set) {
			newer = append(newer, s)
		}
	}
	if len(newer) > 0 {
		c.layoutsChanged(newer...)
	}
}
