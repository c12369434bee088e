package place

import (
	"cmp"
	"fmt"
	"slices"
)

// lockUnwell excludes shards with a lost, away or lagging replica from rebalancing, so that their
// remaining replicas are not moved.
func (p *plan) lockUnwell() {
	for i := range p.shards {
		s := &p.shards[i]
		s.locked = s.locked || slices.ContainsFunc(s.nodes, func(n int) bool { return p.nodes[n].State != Usable || s.lags(n) })
	}
}

// spreadZones moves replicas out of a zone that has at least two more of a shard's replicas than
// another zone. Nodes without a zone may be anywhere, so they neither give nor receive replicas
// here. Otherwise the first node to be assigned a zone would get a replica of every shard.
func (p *plan) spreadZones() {
	open := p.openZones()
	for s := range p.shards {
		if p.left <= 0 {
			return
		}
		nodes := p.shards[s].nodes
		from := p.crowdedZone(s)
		if from < 0 {
			continue
		}
		limit, found := p.inZone(nodes, from)-2, false
		for z, ok := range open {
			found = found || ok && p.inZone(nodes, z) <= limit
		}
		if !found {
			continue
		}
		old := p.fullestIn(nodes, from)
		rest := without(nodes, old)
		n := p.pick(s, rest)
		reliable := n >= 0 && !p.nodes[n].New && !p.isSlow(s, n)
		if reliable && p.inZone(nodes, p.nodes[n].zone) <= limit {
			p.move(s, p.lead(s, append(rest, n)), fmt.Sprintf("balance: another zone than %q", p.nodes[old].Zone))
			open = p.openZones()
		}
	}
}

// openZones reports for each zone whether it has a node that may get a replica. This saves each
// shard a futile scan of all nodes.
func (p *plan) openZones() []bool {
	open, zonesSuffice := make([]bool, p.zones), p.fitsZones(3)
	for i, n := range p.nodes {
		if n.zone > 0 && !open[n.zone] {
			open[n.zone] = p.mayReceive(i) && (zonesSuffice || !p.full(i))
		}
	}
	return open
}

// crowdedZone returns the zone with the most replicas of shard s if it has at least two, or -1.
func (p *plan) crowdedZone(s int) int {
	if p.shards[s].locked {
		return -1
	}
	zone, most := -1, 1
	for _, n := range p.shards[s].nodes {
		if c := p.crowded(p.shards[s].nodes, n); c > most && p.nodes[n].zone > 0 {
			zone, most = p.nodes[n].zone, c
		}
	}
	return zone
}

// fullestIn returns the one of nodes in zone that has the most load. A worker is the last choice.
func (p *plan) fullestIn(nodes []int, zone int) int {
	full := -1
	for _, n := range nodes {
		if p.nodes[n].zone == zone && (full < 0 || cmp.Or(p.byIdleness(n, full), p.byLoad(n, full)) > 0) {
			full = n
		}
	}
	return full
}

// spreadLoad moves replicas from the fullest nodes to clearly emptier ones, but never into another
// zone that already has as many of the shard's replicas.
func (p *plan) spreadLoad() {
	zones := make([][]int, p.zones) // usable nodes that are not new, least loaded first
	for i, n := range p.nodes {
		if p.mayReceive(i) && !n.Unfit {
			zones[n.zone] = append(zones[n.zone], i)
		}
	}
	for _, z := range zones {
		slices.SortFunc(z, p.byLoad)
	}
	stuck := make([]bool, len(p.nodes)) // none of the node's replicas can move
	for p.left > 0 {
		from := -1
		for i, n := range p.nodes {
			mayGive := n.State == Usable && !stuck[i]
			if mayGive && (from < 0 || p.byLoad(i, from) > 0) {
				from = i
			}
		}
		if from < 0 || !slices.ContainsFunc(zones, func(z []int) bool { return len(z) > 0 && p.relieves(from, z[0]) }) {
			return
		}
		s, to := p.relief(from, zones)
		if to < 0 {
			stuck[from] = true
			continue
		}
		nodes := append(without(p.shards[s].nodes, from), to)
		p.move(s, p.lead(s, nodes), fmt.Sprintf("balance: from node %s to %s", p.nodes[from].ID, p.nodes[to].ID))
		slices.SortFunc(zones[p.nodes[from].zone], p.byLoad)
		slices.SortFunc(zones[p.nodes[to].zone], p.byLoad)
	}
}

// relieves reports whether moving a replica from a to b is worthwhile: a has over a quarter more
// load, and the sum of load²/weight decreases. The first condition leaves a good enough layout
// alone, and the second rules out moving back.
func (p *plan) relieves(a, b int) bool {
	x, y := &p.nodes[a], &p.nodes[b]
	return 4*x.load*y.Weight > 5*y.load*x.Weight && (2*x.load-1)*y.Weight > (2*y.load+1)*x.Weight
}

// suits reports whether moving shard s from a full node to a is better than moving t to b. If the
// full node has a greater excess of preferred ownerships than the receiver, the better shard is one
// whose preferred owner it is, and otherwise one whose preferred owner it is not. One interruption
// then does the work of two.
func (p *plan) suits(from, s, a, t, b int) bool {
	evensOwners := func(shard, to int) bool {
		ownsMore := p.excess(from)-p.excess(to) > p.ownerWeight
		return (p.shards[shard].nodes[0] == from) == ownsMore
	}
	firstEvensOwners := evensOwners(s, a)
	if firstEvensOwners != evensOwners(t, b) {
		return firstEvensOwners
	}
	return p.cost(s, a) < p.cost(t, b)
}

// relief returns the shard to move from a full node, and its destination. The destination is the
// least loaded node, and rendezvous hashing chooses among the shards that it could take. to is -1
// if there is no move.
func (p *plan) relief(from int, zones [][]int) (shard, to int) {
	shard, to = -1, -1
	for _, s := range p.on[from] {
		nodes := p.shards[s].nodes
		if !p.movable(s) || !p.isLoad(s) {
			continue
		}
		for z, low := range zones {
			if !p.keepsZones(nodes, from, z) {
				continue
			}
			for _, n := range low {
				if !p.relieves(from, n) || to >= 0 && p.byLoad(n, to) > 0 {
					break
				}
				accepts := p.free(nodes, n) && !p.isSlow(s, n)
				if !accepts || p.losesWorker(s, from, n) || p.crowdsPair(s, from, n) {
					continue
				}
				if to < 0 || p.byLoad(n, to) < 0 || p.suits(from, s, n, shard, to) {
					shard, to = s, n
				}
				break
			}
		}
	}
	return shard, to
}

// movable reports whether a replica of shard s may move for balance. A single replica stays if its
// shard is only waiting for more nodes, because others will soon join it.
func (p *plan) movable(s int) bool {
	return !p.shards[s].locked && (len(p.shards[s].nodes) != 1 || p.wanted(s) == 1)
}

// keepsZones reports whether a shard is spread over zones at least as well after its replica on the
// node from has moved to zone.
func (p *plan) keepsZones(nodes []int, from, zone int) bool {
	return zone == p.nodes[from].zone || p.inZone(nodes, zone) < p.crowded(nodes, from)
}

// mayReceive reports whether node n may get a replica that moves only to improve the balance.
func (p *plan) mayReceive(n int) bool {
	return p.nodes[n].State == Usable && !p.nodes[n].New && !p.nodes[n].NoRoom
}
