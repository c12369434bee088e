package place

import "slices"

// An exchange moves the replicas of successors between workers. Beside idle nodes, most shards have only
// two workers, so no order can give such a shard another successor.
type exchange struct {
	*plan
	fixed map[succession]int // counts the shards with only two workers
}

// exchangeSuccessors relieves one worker that would inherit more than half of an equal worker's shards
// in any order.
func (p *plan) exchangeSuccessors() {
	if !p.mixed || !p.atRest() || !p.workersAreEqual() {
		return
	}
	e := exchange{p, map[succession]int{}}
	var shards []int
	for s := 1; s < len(p.shards); s++ {
		if p.workers(p.shards[s].nodes) == 2 {
			e.fixed[p.succession(s)]++
			shards = append(shards, s)
		}
	}
	for _, s := range shards {
		if len(p.moves) > 0 || e.room(p.succession(s)) >= 0 {
			continue
		}
		for _, h := range e.hops(s) {
			nodes := slices.Clone(p.shards[h.shard].nodes)
			nodes[1] = h.to
			p.move(h.shard, nodes, "balance: successors")
		}
	}
}

// room returns how many more shards a successor may get until it has half of the owner's, rounded up.
func (e exchange) room(x succession) int { return (e.nodes[x.owner].first+1)/2 - e.fixed[x] }

// hops returns the shortest sequence of hops that gives a shard another successor, or nil. Each receiver
// passes another shard on, until a receiver is the first giver or has less load than that node. The load
// thus stays as even as it was, and spreadLoad has no reason to undo the hops.
func (e exchange) hops(shard int) []hop {
	origin, limit := e.succession(shard).successor, min(e.left, e.together)
	seen := make([]bool, len(e.nodes))
	for queue := [][]hop{nil}; len(queue) > 0 && len(queue[0]) < limit; queue = queue[1:] {
		hops, from, shards := queue[0], origin, []int{shard}
		if len(hops) > 0 {
			from = hops[len(hops)-1].to
			shards = e.on[from]
		}
		for _, s := range shards {
			for to := range e.nodes {
				if seen[to] || !e.mayPass(s, from, to) {
					continue
				}
				longer := append(slices.Clone(hops), hop{s, to})
				if to == origin || e.byLoad(to, origin) < 0 {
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
func (e exchange) mayPass(s, from, to int) bool {
	nodes, x := e.shards[s].nodes, &e.nodes[to]
	suited := !x.Idle && !x.New && !x.Unfit
	if s == 0 || nodes[1] != from || !suited {
		return false
	}
	accepts := e.free(nodes, to) && !e.isSlow(s, to) && e.keepsZones(nodes, from, x.zone)
	return accepts && e.room(succession{nodes[0], to}) > 0
}
