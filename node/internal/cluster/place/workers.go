package place

import (
	"cmp"
	"fmt"
	"slices"
)

// wantedWorkers is how many of a shard's replicas should be on workers: one to own the shard, and
// one to take it over.
const wantedWorkers = 2

// findWorkers notes whether the cluster has both workers and idle nodes, and what the workers share.
func (p *plan) findWorkers() {
	for _, n := range p.nodes {
		if n.works() {
			p.ownerWeight += n.Weight
		}
	}
	p.mixed = p.ownerWeight > 0 && p.ownerWeight < p.weight
	if !p.mixed {
		p.ownerWeight = p.weight
		for i := range p.nodes {
			p.nodes[i].Idle = false
		}
	}
}

// hasSoleWorkers reports whether no shard can have a second worker. Either shards have one replica, or all
// workers share a zone, and there is a zone for each replica. The answer must not depend on p.mixed alone,
// because the load would then change, and replicas would move, whenever one of several equal nodes is idle.
func (p *plan) hasSoleWorkers() bool {
	zones := map[int]bool{}
	workingZones := map[int]bool{}
	for _, n := range p.nodes {
		if !n.lost() {
			zones[n.zone] = true
		}
		if n.works() {
			workingZones[n.zone] = true
		}
	}
	return p.wanted(1) == 1 || len(workingZones) == 1 && len(zones) >= p.wanted(1)
}

// provenWorker reports whether n is a worker that is neither new nor unfit.
func (n *node) provenWorker() bool { return !n.Idle && !n.New && !n.Unfit }

// works reports whether n is a worker that stays.
func (n *node) works() bool { return !n.Idle && !n.lost() }

// workers counts the workers among nodes.
func (p *plan) workers(nodes []int) (sum int) {
	for _, n := range nodes {
		if p.nodes[n].works() {
			sum++
		}
	}
	return sum
}

// shared reports whether shard s counts when ownerships are divided. The system shard runs no work, and
// never counts. Beside idle nodes, only the shards that a worker can work on count.
func (p *plan) shared(s int, nodes []int) bool { return s > 0 && (!p.mixed || p.workers(nodes) > 0) }

// losesWorker reports whether moving a replica of shard s would leave the shard too few workers.
func (p *plan) losesWorker(s, from, to int) bool {
	return s > 0 && p.nodes[to].Idle && !p.nodes[from].Idle && p.workers(p.shards[s].nodes) <= wantedWorkers
}

// replaceAbsentWorkers gives a worker to each shard whose workers have all been away for longer than a
// restart. The worker takes the place of an absent node, which may be a stand-in that failed during its copy.
func (p *plan) replaceAbsentWorkers() {
	absent := func(n int) bool { return p.nodes[n].State == Away && !p.nodes[n].Brief }
	canWork := func(n int) bool { return !p.nodes[n].Idle && !absent(n) }
	for s := 1; p.mixed && s < len(p.shards) && p.left > 0; s++ {
		x, nodes := &p.shards[s], p.shards[s].nodes
		if slices.ContainsFunc(nodes, canWork) {
			continue
		}
		mayGive := func(n int) bool {
			blocksChange := x.stuck && !slices.Contains(x.voting(), n)
			return absent(n) && (!x.locked || blocksChange)
		}
		if from, to := p.workerFor(s, mayGive); to >= 0 {
			why := fmt.Sprintf("node %s is away, and no other replica runs Own", p.nodes[from].ID)
			p.move(s, p.lead(s, append(without(nodes, from), to)), why)
		}
	}
}

// spreadToWorkers moves replicas from idle nodes to workers, first for shards without any worker.
func (p *plan) spreadToWorkers() {
	for have := 0; p.mixed && have < wantedWorkers; have++ {
		for s := 1; s < len(p.shards) && p.left > 0; s++ {
			if p.movable(s) && p.workers(p.shards[s].nodes) == have {
				p.addWorker(s)
			}
		}
	}
}

// addWorker moves a replica of shard s from an idle node to a worker, if possible. A node that is new
// or warming up may yet become a worker, so it keeps its replica unless the shard's work has stopped.
func (p *plan) addWorker(s int) {
	hasWorker := p.workers(p.shards[s].nodes) > 0
	mayGive := func(n int) bool {
		mayYetWork := p.nodes[n].New || p.nodes[n].WarmingUp
		return p.nodes[n].Idle && !(hasWorker && mayYetWork)
	}
	if from, to := p.workerFor(s, mayGive); to >= 0 {
		why := fmt.Sprintf("balance: from node %s, which runs no Own, to %s", p.nodes[from].ID, p.nodes[to].ID)
		p.move(s, p.lead(s, append(without(p.shards[s].nodes, from), to)), why)
	}
}

// workerFor returns the least loaded worker that can take a replica of shard s from a node that may give
// one, and the fullest such node. Both are -1 if there is none. A new or unfit worker is the last resort
// of a shard without any worker, whose work would otherwise stop for the whole probation. A new worker also
// stands in for absent workers, but an unfit or crash-looping worker is no better than their return.
func (p *plan) workerFor(s int, mayGive func(n int) bool) (from, to int) {
	from, to = -1, -1
	nodes := p.shards[s].nodes
	hasWorker := p.workers(nodes) > 0
	hasLiveWorker := slices.ContainsFunc(nodes, func(n int) bool { return !p.nodes[n].Idle && p.nodes[n].State == Usable })
	for n, x := range p.nodes {
		unsuited := hasLiveWorker && x.New || hasWorker && (x.Shaky || x.Unfit)
		// In a rollout of equal nodes that call Own late, the last nodes still count as workers when the
		// first are idle. A copy to those paused nodes would start no work.
		if x.Idle || x.Paused || unsuited {
			continue
		}
		accepts := p.free(nodes, n) && !p.isSlow(s, n)
		if !accepts || to >= 0 && p.byMerit(n, to) >= 0 {
			continue
		}
		for _, old := range nodes {
			gives := mayGive(old) && p.keepsZones(nodes, old, x.zone) && !p.risksQuorum(s, old, n)
			if gives && (to != n || p.byLoad(old, from) > 0) {
				from, to = old, n
			}
		}
	}
	return from, to
}

// byMerit orders workers for a new replica: past their probation, then fit, then least loaded.
func (p *plan) byMerit(a, b int) int {
	x, y := &p.nodes[a], &p.nodes[b]
	return cmp.Or(falseFirst(x.Recent, y.Recent), falseFirst(x.Unfit, y.Unfit), p.byLoad(a, b))
}

// risksQuorum reports whether a move would give shard s a second replica on probation, or put its only
// copy on probation. The processes of a failing rollout disappear together, and take their disks along.
func (p *plan) risksQuorum(s, from, to int) bool {
	onProbation := func(n int) bool { return n != from && p.nodes[n].Recent }
	addsOne := p.nodes[to].New && onProbation(to) // A preview clears New to show the moves that only wait.
	return addsOne && (len(p.shards[s].voting()) == 1 || slices.ContainsFunc(p.shards[s].nodes, onProbation))
}

// orderWorkersFirst puts each shard's workers before its idle nodes. The order also decides which
// replica campaigns when the owner fails.
func (p *plan) orderWorkersFirst() {
	for s := 1; p.mixed && s < len(p.shards) && p.left > 0; s++ {
		if nodes := p.shards[s].nodes; !p.shards[s].locked && !slices.IsSortedFunc(nodes, p.byIdleness) {
			p.move(s, p.lead(s, nodes), "balance: prefer nodes that run Own")
		}
	}
}

// byIdleness orders workers before idle nodes.
func (p *plan) byIdleness(a, b int) int { return falseFirst(p.nodes[a].Idle, p.nodes[b].Idle) }
