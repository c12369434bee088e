package nodetest

import "slices"

// PinOwner makes node i the owner of the shard, by a regular hand-over, and waits until it is. The
// node must have a replica of the shard; see AwaitSettled and Replicas.
//
// Rebalancing leaves the ownership there until UnpinOwner or the next PinOwner. Failover is not
// affected: another node takes over while node i is down, and hands the shard back afterwards. The
// pin has no effect once the replica has moved away, as it may when nodes are added.
func (c *Cluster) PinOwner(shard, i int) {
	c.t.Helper()
	if shard < 1 || shard > c.o.Shards {
		c.t.Fatalf("pin shard %d: give a shard from 1 to %d", shard, c.o.Shards)
	}
	n, replicas := c.Node(i), c.Replicas(shard)
	if n == nil || !slices.Contains(replicas, i) {
		c.t.Fatalf("pin shard %d to node %d: only the nodes %v run a replica of it", shard, i, replicas)
	}
	c.pins.Store(uint64(shard), n.ID())
	c.AwaitOwnedBy(shard, i)
}

// UnpinOwner lets rebalancing choose the shard's owner again.
func (c *Cluster) UnpinOwner(shard int) { c.pins.Delete(uint64(shard)) }

func (c *Cluster) pinnedOwner(shard uint64) string {
	id, _ := c.pins.Load(shard)
	node, _ := id.(string)
	return node
}
