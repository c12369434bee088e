package place

import (
	"cmp"
	"slices"
)

// A succession is a preferred owner and the node after it in a layout. That successor takes the shard
// over when the owner stops or fails.
type succession struct{ owner, successor int }

func (p *plan) succession(s int) succession {
	return succession{p.shards[s].nodes[0], p.shards[s].nodes[1]}
}

// atRest reports whether every shard is replicated, and none is moving or unwell. Until then the owners
// may change, so the successors are left alone.
func (p *plan) atRest() bool {
	return !slices.ContainsFunc(p.shards, func(s shard) bool { return s.locked || len(s.nodes) < 3 })
}

// orderSuccessors reorders replicas so that each owner's shards pass to different workers, in proportion
// to their weights. It changes no owner and copies nothing.
func (p *plan) orderSuccessors() {
	if !p.atRest() {
		return
	}
	inherited := map[succession]int{}
	for s := 1; s < len(p.shards); s++ {
		inherited[p.succession(s)]++
	}
	for s := 1; s < len(p.shards) && p.left > 0; s++ {
		nodes, old := p.shards[s].nodes, p.succession(s)
		inherited[old]--
		next := p.bestSuccessor(nodes, inherited)
		inherited[succession{old.owner, next}]++
		if next != old.successor {
			p.move(s, inFront(inFront(nodes, next), old.owner), "balance: successors")
		}
	}
}

// bestSuccessor returns the node that should come second in a layout, given what the nodes inherit from
// other shards. A change must decrease the sum of inherited²/weight. If that sum stays equal, the change
// must favour a node with less work of its own. The changes therefore come to an end.
func (p *plan) bestSuccessor(nodes []int, inherited map[succession]int) int {
	increase := func(n int) int { return 2*inherited[succession{nodes[0], n}] + 1 }
	best := nodes[1]
	for _, n := range nodes[2:] {
		x, y := &p.nodes[n], &p.nodes[best]
		order := cmp.Or(increase(n)*y.Weight-increase(best)*x.Weight, p.excess(n)-p.excess(best))
		if order < 0 && !x.Idle && !x.Unfit {
			best = n
		}
	}
	return best
}
