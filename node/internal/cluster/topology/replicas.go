package topology

import (
	"cmp"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// Replicas returns the replication factor, as far as this node knows.
func (c *Cluster) Replicas() int { return c.ReplicasIn(c.Shards[0].Layout()) }

// ReplicasIn returns the replication factor under a layout of the system shard. The setting is part of
// that layout because every node follows the layouts, stores them, and passes them to joining nodes.
func (c *Cluster) ReplicasIn(system *wire.ReplicaSet) int {
	return int(cmp.Or(system.GetReplicasSetting(), c.Plan.GetReplicas()))
}
