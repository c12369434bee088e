package place

import "slices"

// exchangeSuccessors relieves one worker that would inherit more than half of an equal worker's shards
// in any order. Beside idle nodes, most shards have only two workers, so another successor needs a copy.
// Workers exchange replicas if the zones and the load allow that.
func (p *plan) exchangeSuccessors() {
	if p.pairLimit == 0 || !p.atRest() {
		return
	}
	for s := 1; s < len(p.shards) && len(p.moves) == 0; s++ {
		if !p.overloadsSuccessor(s) {
			continue
		}
		for _, h := range p.hops(s) {
			nodes := slices.Clone(p.shards[h.shard].nodes)
			nodes[1] = h.to
			p.move(h.shard, nodes, "balance: successors")
		}
	}
}

// addThirdWorkers relieves the successors that no exchange can relieve, at the cost of the balance of load.
// Each move takes a shard from a pair that is above its limit, and crowdsPair prevents the way back.
func (p *plan) addThirdWorkers() {
	if p.pairLimit == 0 || !p.atRest() {
		return
	}
	for s := 1; s < len(p.shards) && p.left > 0; s++ {
		if p.overloadsSuccessor(s) && p.pairs[p.pairOf(p.shards[s].nodes)] > p.pairLimit {
			p.addWorker(s)
		}
	}
}

// overloadsSuccessor reports whether shard s has only one possible successor, which inherits too much.
func (p *plan) overloadsSuccessor(s int) bool {
	return p.workers(p.shards[s].nodes) == wantedWorkers && p.room(p.succession(s)) < 0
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
	return accepts && !p.crowdsPair(s, from, to) && p.room(succession{nodes[0], to}) > 0
}
