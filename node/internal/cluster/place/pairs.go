package place

import "slices"

// A pair is the only two workers of a shard, so each must inherit the shard from the other. The lower
// index comes first. The zero value stands for any other number of workers.
type pair [2]int

// limitPairs sets the number of shards that a pair can have without a risk to the bound on inheritance:
// half of a worker's share, rounded up. The limit does not depend on the order of any layout, so a change
// of owners cannot start a cycle of copies. It applies only to equal workers beside idle nodes.
func (p *plan) limitPairs() {
	var weights []int
	for _, n := range p.nodes {
		if n.works() {
			weights = append(weights, n.Weight)
		}
	}
	if p.mixed && slices.Min(weights) == slices.Max(weights) {
		share := max((len(p.shards)-1)/len(weights), 1)
		p.pairs, p.pairLimit = map[pair]int{}, (share+1)/2
	}
}

func (p *plan) pairOf(nodes []int) pair {
	if p.workers(nodes) != wantedWorkers {
		return pair{}
	}
	both := slices.DeleteFunc(slices.Clone(nodes), func(n int) bool { return !p.nodes[n].works() })
	return pair{slices.Min(both), slices.Max(both)}
}

// crowdsPair reports whether moving a worker's replica of shard s would increase the total by which the
// pairs exceed their limit.
func (p *plan) crowdsPair(s, from, to int) bool {
	if p.pairLimit == 0 || s == 0 || p.nodes[from].Idle {
		return false
	}
	nodes := p.shards[s].nodes
	before, after := p.pairOf(nodes), p.pairOf(append(without(nodes, from), to))
	return p.pairs[after] >= p.pairLimit && p.pairs[before] <= p.pairLimit
}
