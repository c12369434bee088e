package planner

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/place"
)

// replaceableWait is how long a failed ephemeral node keeps its replicas if proven nodes can take
// them. Its disk is probably gone, and a second failure before the rebuild would stop shards.
const replaceableWait = 2 * time.Second

// provenNodes returns the healthy nodes that can take replicas and have run for at least minAge. The
// nodes of a failing rollout do not get that old.
func (p *Planner) provenNodes(all map[string]place.Node, minAge time.Duration) (ids []string) {
	for id, x := range all {
		doubtful := x.New || x.Unfit || x.NoRoom
		stays := x.State != place.Leaving && p.peers.Stays(id)
		if stays && !doubtful && p.age(id) >= minAge {
			ids = append(ids, id)
		}
	}
	return ids
}

// replaceable reports whether a proven node can take one of the node's replicas.
func replaceable(node string, shards []place.Shard, proven []string) bool {
	return slices.ContainsFunc(shards, func(s place.Shard) bool {
		isFree := func(id string) bool { return !slices.Contains(s.Nodes, id) }
		return slices.Contains(s.Nodes, node) && slices.ContainsFunc(proven, isFree)
	})
}
