package node

// The methods in this file implement env.OwnerInspector.

func (i inspector) Settled() bool {
	cl := i.n.cluster.Load()
	if cl == nil || !i.n.rt.Calls.Enter() {
		return true
	}
	defer i.n.rt.Calls.Leave()
	ctx, cancel := i.n.rt.WithDefaultTimeout(i.n.rt.Ctx)
	defer cancel()
	p := cl.planner.Load()
	return cl.balancer.Settled() && (p == nil || p.Settled(ctx))
}

func (i inspector) HandOver(shard int, to string) {
	g := i.n.shardParts(shard)
	if o := g.local.Owned(); o != nil {
		_ = o.HandOver(i.n.rt.Ctx, g.local.ReplicaOn(to))
	}
}

func (i inspector) QueuedOps(shard int) int {
	return i.n.shardParts(shard).local.Owned().Waiters.Tracked()
}

func (i inspector) RetainedJobs(shard int) int {
	return i.n.shardParts(shard).local.LastOwnership().Timers.RetainedJobs()
}

func (i inspector) ForceLoggedRenewals(shard int) {
	i.n.shardParts(shard).local.Owned().Timers.ForceLoggedRenewals()
}

func (i inspector) FillNetwork() (free func()) { return i.n.cluster.Load().shards.FillNetwork() }
