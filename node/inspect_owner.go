package node

// The methods in this file implement env.OwnerInspector.

func (i inspector) Settled() bool {
	n, cl := i.n, i.n.cluster.Load()
	if cl == nil {
		return true
	}
	for _, g := range cl.groups {
		if g.owned() == nil {
			continue
		}
		var seats []seat
		for _, r := range g.here().voters() {
			if id := r.GetNode(); id == n.ID() {
				seats = append(seats, n.mySeat(g))
			} else if n.alive(id) {
				seats = append(seats, n.seatOf(g, id))
			}
		}
		if choose(seats, n.ID()) != n.ID() {
			return false
		}
	}
	return true
}

func (i inspector) HandOver(shard int, to string) {
	g := i.n.group(shard)
	if o := g.owned(); o != nil {
		_ = o.handOver(i.n.life.ctx, g.replicaOn(to))
	}
}

func (i inspector) QueuedOps(shard int) (count int) {
	a := &i.n.group(shard).owned().ages
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, of := range a.m {
		count += len(of)
	}
	return count
}

func (i inspector) RetainedJobs(shard int) int {
	k := &i.n.group(shard).here().own.Load().keeps
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.due)
}

func (i inspector) ForceLoggedRenewals(shard int) {
	r := &i.n.group(shard).owned().renewal
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.m {
		s.Hot = false
	}
}

func (i inspector) FillNetwork() (free func()) {
	_ = i.n.net.large.Acquire(i.n.life.ctx, largeOnTheWay)
	return func() { i.n.net.large.Release(largeOnTheWay) }
}
