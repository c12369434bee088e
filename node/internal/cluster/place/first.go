package place

import (
	"cmp"
	"slices"
)

// excess returns how far node n is above its share of preferred ownerships, in units of which
// p.ownerWeight make one shard.
func (p *plan) excess(n int) int {
	if !p.nodes[n].works() {
		return p.nodes[n].first * p.ownerWeight
	}
	return p.nodes[n].first*p.ownerWeight - p.ownerships*p.nodes[n].Weight
}

// over reports whether node n is the preferred owner of too many shards, and under whether of too
// few.
func (p *plan) over(n int) bool  { return p.excess(n) > p.tolerance() }
func (p *plan) under(n int) bool { return p.excess(n) < -p.tolerance() }

// canTake and canGive report whether node n can gain or lose a shard without becoming over or under.
func (p *plan) canTake(n int) bool { return p.excess(n)+p.ownerWeight <= p.tolerance() }
func (p *plan) canGive(n int) bool { return p.excess(n)-p.ownerWeight >= -p.tolerance() }

// tolerance is how far a node may be from its share: just less than one shard. A node whose share is one
// shard thus gets work, and an idle node keeps none.
func (p *plan) tolerance() int { return p.ownerWeight - 1 }

// lead puts the preferred owner of shard s at the front of its new nodes, followed by the workers.
// The current one stays, unless it is lost or idle, or another node would even out the preferred
// ownerships.
func (p *plan) lead(s int, nodes []int) []int {
	now, best := p.shards[s].nodes[0], -1
	for _, n := range nodes {
		if p.nodes[n].State != Usable || n == now {
			continue
		}
		if best < 0 || cmp.Or(p.byIdleness(n, best), p.excess(n)-p.excess(best)) < 0 {
			best = n
		}
	}
	if slices.Contains(nodes, now) && (best < 0 || !p.yields(s, now, best)) {
		best = now
	}
	return inFront(slices.SortedStableFunc(slices.Values(nodes), p.byIdleness), best)
}

// yields reports whether node to should replace node from as the preferred owner of shard s.
func (p *plan) yields(s, from, to int) bool {
	if p.nodes[from].lost() || p.byIdleness(to, from) < 0 {
		return true
	}
	if s == 0 {
		return false // Moving the system shard evens out no work.
	}
	relieves := p.over(from) && p.canTake(to)
	return relieves || p.under(to) && p.canGive(from)
}

// inFront returns a copy of nodes with n first, or nodes itself if it lacks n.
func inFront(nodes []int, n int) []int {
	i := slices.Index(nodes, n)
	if i < 0 {
		return nodes
	}
	return slices.Insert(slices.Delete(slices.Clone(nodes), i, i+1), 0, n)
}

// replaceFirst picks a new preferred owner for shards whose preferred owner is lost but whose
// replica cannot be replaced now.
func (p *plan) replaceFirst() {
	for s := range p.shards {
		if p.left <= 0 {
			return
		}
		if p.shards[s].locked || !p.nodes[p.shards[s].nodes[0]].lost() {
			continue
		}
		old := p.shards[s].nodes[0]
		if nodes := p.lead(s, p.shards[s].nodes); nodes[0] != old {
			p.move(s, nodes, p.why(old))
		}
	}
}

// spreadFirst reorders the nodes of shards until each node is within one shard of its share of
// preferred ownerships.
func (p *plan) spreadFirst() {
	for p.left > 0 {
		hops := p.chain(true)
		if hops == nil {
			hops = p.chain(false)
		}
		if hops == nil {
			return
		}
		for _, h := range hops[:min(len(hops), p.left)] {
			p.move(h.shard, inFront(p.shards[h.shard].nodes, h.to), "balance: preferred owners")
		}
	}
}

// A hop passes a place in a shard's layout to the node to.
type hop struct{ shard, to int }

// chain returns the shortest sequence of hops that relieves a node with too many preferred
// ownerships (push), or that gives one to a node with too few. Each hop passes a shard from one
// node to the next. The hop farthest from the unbalanced node comes first, so that a truncated
// chain makes no node worse off and leaves a shorter chain for next time.
func (p *plan) chain(push bool) []hop {
	startsChain, endsChain := p.under, p.canGive
	if push {
		startsChain, endsChain = p.over, p.canTake
	}
	var queue []int
	seen := make([]bool, len(p.nodes))
	by := make([]hop, len(p.nodes))
	from := make([]int, len(p.nodes))
	for n := range p.nodes {
		if startsChain(n) {
			queue, seen[n], from[n] = append(queue, n), true, -1
		}
	}
	for len(queue) > 0 {
		n := queue[0]
		queue = queue[1:]
		if from[n] >= 0 && endsChain(n) {
			var hops []hop
			for ; from[n] >= 0; n = from[n] {
				hops = append(hops, by[n])
			}
			return hops
		}
		for _, s := range p.on[n] {
			nodes := p.shards[s].nodes
			if p.shards[s].locked || push != (nodes[0] == n) || !p.shared(s, nodes) {
				continue
			}
			next := nodes[:1] // the one that could give it to n
			if push {
				next = nodes[1:] // those that could take it
			}
			for _, m := range next {
				if seen[m] || p.nodes[m].Idle {
					continue
				}
				seen[m], from[m], by[m] = true, n, hop{s, n}
				if push {
					by[m].to = m
				}
				queue = append(queue, m)
			}
		}
	}
	return nil
}
