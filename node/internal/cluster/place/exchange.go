package place

import "slices"

// exchangeSuccessors relieves one worker that would inherit more than half of an equal worker's shards
// in any order. Beside idle nodes, most shards have only two workers, so another successor needs a copy.
// Workers exchange replicas if the zones and the load allow that. If each zone has only one worker, the
// shard gets the third worker instead, and spreadLoad then gives the old successor's replica to an idle node.
func (p *plan) exchangeSuccessors() {
	if !p.mixed || !p.atRest() || !p.workersAreEqual() {
		return
	}
	for s := 1; s < len(p.shards) && len(p.moves) == 0; s++ {
		if p.workers(p.shards[s].nodes) != wantedWorkers || p.room(p.succession(s)) >= 0 {
			continue
		}
		for _, h := range p.hops(s) {
			nodes := slices.Clone(p.shards[h.shard].nodes)
			nodes[1] = h.to
			p.move(h.shard, nodes, "balance: successors")
		}
		if p.paired && len(p.moves) == 0 {
			p.addWorker(s)
		}
	}
}

// pairsWorkersWithIdleNodes reports whether there are three zones and three replicas, and each zone has idle
// nodes and one of three equal workers. No replica can then move between workers. In other clusters, a third
// worker would conflict with the balance of load, and replicas could move back and forth.
func (p *plan) pairsWorkersWithIdleNodes() bool {
	workers, idle := map[int]int{}, map[int]bool{} // by zone
	for _, n := range p.nodes {
		if n.works() {
			workers[n.zone]++
		} else if !n.lost() {
			idle[n.zone] = true
		}
	}
	for zone := range idle {
		if zone == 0 || workers[zone] != 1 {
			return false
		}
	}
	threeZones := len(idle) == 3 && len(workers) == 3
	return threeZones && p.replicas == 3 && p.workersAreEqual()
}

// room returns how many more shards a successor may get until it has half of the owner's, rounded up. It
// counts only the shards without a third worker, because orderSuccessors can give the others to that worker.
func (p *plan) room(x succession) int {
	room := (p.nodes[x.owner].first + 1) / 2
	for _, s := range p.on[x.owner] {
		if s > 0 && p.workers(p.shards[s].nodes) == wantedWorkers && p.succession(s) == x {
			room--
		}
	}
	return room
}

// hops returns the shortest sequence of hops that gives a shard another successor, or nil. Each receiver
// passes another shard on, until a receiver is the first giver or has less load than that node. The load
// thus stays as even as it was, and spreadLoad has no reason to undo the hops.
func (p *plan) hops(shard int) []hop {
	origin, limit := p.succession(shard).successor, min(p.left, p.together)
	seen := make([]bool, len(p.nodes))
	for queue := [][]hop{nil}; len(queue) > 0 && len(queue[0]) < limit; queue = queue[1:] {
		hops, from, shards := queue[0], origin, []int{shard}
		if len(hops) > 0 {
			from = hops[len(hops)-1].to
			shards = p.on[from]
		}
		for _, s := range shards {
			for to := range p.nodes {
				if seen[to] || !p.mayPass(s, from, to) {
					continue
				}
				longer := append(slices.Clone(hops), hop{s, to})
				if to == origin || p.byLoad(to, origin) < 0 {
					return longer
				}
				seen[to] = true
				queue = append(queue, longer)
			}
		}
	}
	return nil
}

// mayPass reports whether the node from is the successor of shard s, and the node to may replace it.
func (p *plan) mayPass(s, from, to int) bool {
	nodes, x := p.shards[s].nodes, &p.nodes[to]
	if s == 0 || nodes[1] != from || !x.provenWorker() {
		return false
	}
	accepts := p.free(nodes, to) && !p.isSlow(s, to) && p.keepsZones(nodes, from, x.zone)
	return accepts && p.room(succession{nodes[0], to}) > 0
}
