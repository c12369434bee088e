package place

import (
	"cmp"
	"slices"
)

// pick returns the node that should get a replica of shard s in addition to nodes, or -1. Among the
// nodes of the best rank, rendezvous hashing chooses one within a tenth of the least load.
func (p *plan) pick(s int, nodes []int) int {
	rankOf := p.ranking(s, nodes)
	least, lowest := -1, rank{}
	for i := range p.nodes {
		if !p.free(nodes, i) || p.barred(s, i) {
			continue
		}
		r := rankOf(i)
		if least < 0 || cmp.Or(r.compare(lowest), p.byLoad(i, least)) < 0 {
			least, lowest = i, r
		}
	}
	if least < 0 {
		return -1
	}
	best, cost, limit := least, p.cost(s, least), &p.nodes[least]
	for i := range p.nodes {
		n := &p.nodes[i]
		nearLeastLoad := 10*(n.load+1)*limit.Weight <= 11*(limit.load+1)*n.Weight
		eligible := nearLeastLoad && p.free(nodes, i) && !p.barred(s, i)
		if !eligible || rankOf(i) != lowest {
			continue
		}
		if c := p.cost(s, i); c < cost {
			best, cost = i, c
		}
	}
	return best
}

// full reports whether node n has four times its share of all replicas. That happens in a zone with
// few nodes. The zone is then treated as too small for all shards, so that the first node of a new
// zone does not get a replica of each. The cap yields to a shard's first two workers if no other worker
// is below it, and to a zone that keeps another zone from holding a majority.
func (p *plan) full(n int) bool {
	return (p.nodes[n].load+1)*p.weight > 4*p.total*p.nodes[n].Weight+p.weight
}

// free reports whether node n may get a replica of a shard that is on nodes.
func (p *plan) free(nodes []int, n int) bool {
	if p.nodes[n].State != Usable || p.nodes[n].NoRoom {
		return false
	}
	for _, m := range nodes {
		if m == n {
			return false
		}
	}
	return true
}

// isSlow reports whether a replica of shard s on node n failed to catch up in time.
func (p *plan) isSlow(s, n int) bool { return slices.Contains(p.shards[s].slow, n) }

// barred reports whether node n must not get a replica of shard s now. Either the shard is already
// waiting in vain for a replica on n, or n is the last live voter and is no longer in the layout.
// In the second case, n's replica would have to be removed before n could get another, and it holds
// the only copy.
func (p *plan) barred(s, n int) bool {
	voters := p.shards[s].voters
	if slices.Contains(p.shards[s].lost, n) {
		return true
	}
	return slices.Contains(voters, n) && !slices.Contains(p.shards[s].nodes, n) && p.alive(voters) == 1
}

// inZone counts those of nodes that are in zone and stay there.
func (p *plan) inZone(nodes []int, zone int) int {
	sum := 0
	for _, n := range nodes {
		if p.nodes[n].zone == zone && !p.nodes[n].lost() {
			sum++
		}
	}
	return sum
}

// crowded counts the nodes of a shard in n's zone.
func (p *plan) crowded(nodes []int, n int) int { return p.inZone(nodes, p.nodes[n].zone) }

// byLoad compares two nodes by their load per weight after adding one replica.
func (p *plan) byLoad(a, b int) int {
	return cmp.Compare((p.nodes[a].load+1)*p.nodes[b].Weight, (p.nodes[b].load+1)*p.nodes[a].Weight)
}

// cost orders nodes for a shard by rendezvous hashing: the lowest wins, and one node's cost does
// not depend on the others. For the low values that win, dividing by the weight is as good as the
// usual logarithm, and the same on every machine.
func (p *plan) cost(s, n int) uint64 {
	x := p.nodes[n].hash + uint64(s)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return (x ^ x>>31) / uint64(p.nodes[n].Weight)
}

func (p *plan) anyYoung(nodes []int) bool {
	return slices.ContainsFunc(nodes, func(n int) bool { return p.nodes[n].Young })
}
