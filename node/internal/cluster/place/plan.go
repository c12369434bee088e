package place

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// maxWeight keeps products of weights and counts far from overflowing.
const maxWeight = 1 << 20

// plan is the cluster as it will be when the moves decided so far are made.
type plan struct {
	replicas int
	system   int     // see systemGoal
	nodes    []node  // sorted by ID to ignore input order; then nodes that only shards name
	shards   []shard // by number
	on       [][]int // the shards that each node had before the first move
	zones    int     // number of zones; zone 0 holds the nodes without a zone
	settled  int     // nodes that are usable or away
	weight   int     // total weight of those nodes
	total    int     // replicas that all shards should have
	left     int     // moves that may still be made
	together int     // see Input.Together
	moves    []Move

	undecided []string // those of Input.Undecided that settled does not count

	mixed       bool // there are both workers and idle nodes
	ownerWeight int  // total weight of the nodes among which ownerships are divided
	ownerships  int  // shards that are divided among those nodes
	soleWorkers bool // see hasSoleWorkers

	pairs     map[pair]int // user shards whose only workers are the pair
	pairLimit int          // see limitPairs; 0 if there is no limit
}

type node struct {
	Node
	zone  int
	hash  uint64
	load  int  // replicas; see isLoad
	first int  // shards of which it is the preferred owner
	late  bool // a stand-in for a slow node, which counts as gone for one shard
}

type shard struct {
	nodes     []int // indices of plan.nodes
	voters    []int // the same; nil: nodes
	slow      []int // nodes whose replica did not catch up in time
	lost      []int // slow nodes in the layout; nodes has gone stand-ins for them
	lagging   []int // live nodes whose voters do not follow the log
	locked    bool  // busy, or moved already, or not able to move
	stuck     bool  // busy for a long time, although the voters have a quorum
	recovered bool  // see Shard.Recovered
}

// voting returns the nodes that vote now.
func (s *shard) voting() []int {
	if len(s.voters) > 0 {
		return s.voters
	}
	return s.nodes
}

// lags reports whether the voter on node n does not follow the log.
func (s *shard) lags(n int) bool { return slices.Contains(s.lagging, n) }

func newPlan(in Input) *plan {
	p := &plan{replicas: in.Replicas, left: in.Moves, together: in.Together, shards: make([]shard, len(in.Shards))}
	index := p.addNodes(in.Nodes)
	p.undecided = slices.DeleteFunc(slices.Clone(in.Undecided), func(id string) bool {
		n, known := index[id]
		return known && !p.nodes[n].lost()
	})
	p.system = p.systemGoal()
	p.findWorkers()
	p.soleWorkers = p.hasSoleWorkers()
	p.limitPairs()
	total := 0
	for _, s := range in.Shards {
		total += len(s.Nodes)
	}
	room := make([]int, 0, total)
	for i, s := range in.Shards {
		from := len(room)
		var slow, lost []int
		for _, id := range s.Slow {
			slow = append(slow, p.indexOf(index, id))
		}
		for _, id := range s.Nodes {
			n := p.indexOf(index, id)
			if slices.Contains(slow, n) && !slices.Contains(lost, n) {
				lost = append(lost, n)
				n = p.addNode(Node{ID: id, State: Gone}, 0)
				p.nodes[n].late = true
			}
			if !slices.Contains(room[from:], n) && !slices.Contains(lost, n) {
				room = append(room, n)
			}
		}
		nodes := room[from:len(room):len(room)]
		var voters []int
		for _, id := range s.Voters {
			voters = append(voters, p.indexOf(index, id))
		}
		if s.Busy && !s.Stuck {
			p.left--
		}
		x := shard{nodes: nodes, voters: voters, slow: slow, lost: lost, recovered: s.Recovered}
		for _, id := range s.Lagging {
			n := p.indexOf(index, id)
			p.nodes[n].Unfit = true
			x.lagging = append(x.lagging, n)
		}
		x.locked = s.Busy && len(lost) == 0 || !p.majority(x.voting())
		x.stuck = s.Stuck && p.majority(x.voting())
		p.shards[i] = x
		p.count(i, nodes, 1)
		p.total += p.goal(i)
	}
	p.on = make([][]int, len(p.nodes))
	room = make([]int, total)
	for i := range p.nodes {
		p.on[i], room = room[:0:p.nodes[i].load], room[p.nodes[i].load:]
	}
	for i, s := range p.shards {
		for _, n := range s.nodes {
			p.on[n] = append(p.on[n], i)
		}
	}
	return p
}

// indexOf returns a node's index. A node that only a shard names is added as gone.
func (p *plan) indexOf(index map[string]int, id string) int {
	n, ok := index[id]
	if !ok {
		n = p.addNode(Node{ID: id, State: Gone}, 0)
		index[id] = n
	}
	return n
}

// addNodes adds the nodes of the input and returns their indices by ID. Of two nodes with the same
// ID, the first counts.
func (p *plan) addNodes(nodes []Node) map[string]int {
	sorted := slices.Clone(nodes)
	slices.SortStableFunc(sorted, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	index := make(map[string]int, len(nodes))
	zones := map[string]int{"": 0}
	p.nodes = make([]node, 0, len(nodes))
	for _, n := range sorted {
		if _, ok := index[n.ID]; ok {
			continue
		}
		if _, ok := zones[n.Zone]; !ok {
			zones[n.Zone] = len(zones)
		}
		index[n.ID] = p.addNode(n, zones[n.Zone])
	}
	p.zones = len(zones)
	return index
}

func (p *plan) addNode(n Node, zone int) int {
	n.Weight = min(max(n.Weight, 1), maxWeight)
	if n.State > Leaving {
		n.State = Gone
	}
	p.nodes = append(p.nodes, node{Node: n, zone: zone, hash: xxhash.Sum64String(n.ID)})
	if !p.nodes[len(p.nodes)-1].lost() {
		p.settled++
		p.weight += n.Weight
	}
	return len(p.nodes) - 1
}

// lost reports whether n's replicas must move elsewhere.
func (n *node) lost() bool { return n.State != Usable && n.State != Away }

// majority reports whether more than half of nodes are alive, which a layout change requires.
func (p *plan) majority(nodes []int) bool { return 2*p.alive(nodes) > len(nodes) }

// alive counts those of nodes that vote now.
func (p *plan) alive(nodes []int) int {
	sum := 0
	for _, n := range nodes {
		if p.nodes[n].State == Usable || p.nodes[n].State == Leaving {
			sum++
		}
	}
	return sum
}

// count adds by to the load of each of a shard's nodes, and to the first node's number of preferred
// ownerships.
func (p *plan) count(s int, nodes []int, by int) {
	shared := p.shared(s, nodes)
	if shared {
		p.ownerships += by
	}
	if s > 0 && p.pairLimit > 0 && p.workers(nodes) == wantedWorkers {
		p.pairs[p.pairOf(nodes)] += by
	}
	for i, n := range nodes {
		if p.isLoad(s) {
			p.nodes[n].load += by
		}
		if i == 0 && shared {
			p.nodes[n].first += by
		}
	}
}

// isLoad reports whether the replicas of shard s count as load. If each shard has only one worker, the
// balance of load also divides the work. The system shard runs no work, so it must not count then: a worker
// with that shard alone would look almost as busy as a worker with two user shards.
func (p *plan) isLoad(s int) bool { return s > 0 || !p.soleWorkers }

// move gives shard s a new layout.
func (p *plan) move(s int, nodes []int, why string) {
	p.count(s, p.shards[s].nodes, -1)
	p.count(s, nodes, 1)
	p.shards[s] = shard{nodes: nodes, locked: true}
	ids := make([]string, len(nodes))
	for i, n := range nodes {
		ids[i] = p.nodes[n].ID
	}
	p.moves = append(p.moves, Move{Shard: s, Nodes: ids, Why: why})
	p.left--
}
