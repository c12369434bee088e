package place

import (
	"cmp"
	"fmt"
	"slices"
)

// The classes of needs, most urgent first.
const (
	needsReplacement = iota
	needsMore
	needsFewer
)

// A need is a shard that does not have the replicas it should have.
type need struct {
	shard   int
	class   int
	healthy int // replicas that are neither lost nor away
}

// repair brings all shards to as many replicas as they should have, on nodes that stay.
func (p *plan) repair() {
	var needs []need
	for i, s := range p.shards {
		if s.locked {
			continue
		}
		n, lost := need{shard: i, class: needsFewer}, false
		for _, m := range s.nodes {
			lost = lost || p.nodes[m].lost()
			if p.nodes[m].State == Usable {
				n.healthy++
			}
		}
		switch goal := p.goal(i); {
		case lost:
			n.class = needsReplacement
		case len(s.nodes) < goal:
			n.class = needsMore
		case len(s.nodes) == goal:
			continue
		}
		needs = append(needs, n)
	}
	slices.SortFunc(needs, func(a, b need) int {
		return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.healthy, b.healthy), cmp.Compare(a.shard, b.shard))
	})
	for _, n := range needs {
		if p.left <= 0 {
			return
		}
		nodes, goal := p.shards[n.shard].nodes, p.goal(n.shard)
		have := len(nodes)
		growsFirst := have == 1 && goal != 1 && !p.nodes[nodes[0]].late
		switch {
		case have > goal:
			p.shrink(n.shard)
		case n.class == needsReplacement && have%2 == 1 && !growsFirst:
			p.replace(n.shard)
		default:
			// A shard that has lost its only replica, or one of two, also grows. Replacement is
			// less risky once there are more replicas, unless the lost one never had any data.
			p.grow(n.shard)
		}
	}
}

// worst returns the shard's most expendable replica: one that is gone, then one that is leaving,
// then one whose node may yet stay, then one that is away. Ties go to a replica that shares its zone,
// then to one that is not the preferred owner, then to one on a fuller node.
func (p *plan) worst(nodes []int) int {
	rank := func(n int) int {
		if p.nodes[n].State == Leaving && slices.Contains(p.undecided, p.nodes[n].ID) {
			return 2
		}
		return [...]int{Usable: 0, Away: 1, Leaving: 3, Gone: 4}[p.nodes[n].State]
	}
	worst := nodes[0]
	for _, n := range nodes[1:] {
		order := cmp.Or(rank(n)-rank(worst), p.crowded(nodes, n)-p.crowded(nodes, worst))
		losesTie := order == 0 && (worst == nodes[0] || p.byLoad(n, worst) > 0)
		if order > 0 || losesTie {
			worst = n
		}
	}
	return worst
}

// replace replaces a node that is gone or leaving.
func (p *plan) replace(s int) {
	all := p.shards[s].nodes
	old := p.worst(all)
	if !p.keeps(s, without(all, old)) {
		// The leaving node is needed while another is away, so the away node is replaced first.
		if i := slices.IndexFunc(all, func(n int) bool { return p.nodes[n].State == Away && !p.nodes[n].Brief }); i >= 0 {
			old = all[i]
		}
	}
	nodes := without(all, old)
	n := p.pick(s, nodes)
	if n < 0 || !p.keeps(s, nodes) {
		return
	}
	if tooNew := p.nodes[n].New && p.lone(s); !tooNew {
		p.move(s, p.lead(s, append(nodes, n)), p.why(old))
	}
}

func (p *plan) why(lost int) string {
	switch n := &p.nodes[lost]; {
	case n.late:
		return fmt.Sprintf("node %s did not catch up", n.ID)
	case n.State == Leaving:
		return fmt.Sprintf("node %s leaves", n.ID)
	case n.State == Away:
		return fmt.Sprintf("node %s is away while another leaves", n.ID)
	default:
		return fmt.Sprintf("node %s is gone", n.ID)
	}
}

// lone reports whether shard s has exactly one live voter, and that voter stays and has a lasting disk.
// Such a shard waits until other nodes are no longer new, because two new nodes would form a majority
// and may disappear at any moment. An ephemeral voter does not wait: the loss of the new nodes would
// cost a recovery, while its own crash would cost all data.
func (p *plan) lone(s int) bool {
	voting := p.shards[s].voting()
	lasts := func(n int) bool { return p.nodes[n].State == Usable && !p.nodes[n].Ephemeral }
	return !p.shards[s].recovered && p.alive(voting) == 1 && slices.ContainsFunc(voting, lasts)
}

// grow adds two replicas, or one if that makes the number odd. It adds no new nodes to a shard that
// has three replicas or a lone one.
func (p *plan) grow(s int) {
	nodes := slices.Clone(p.shards[s].nodes)
	have := len(nodes)
	for len(nodes) < have+1+have%2 {
		n := p.pick(s, nodes)
		if n < 0 {
			return
		}
		if tooNew := p.nodes[n].New && (have >= 3 || p.lone(s)); tooNew {
			return
		}
		nodes = append(nodes, n)
	}
	optional := have == 3 && p.replicas == 3
	addsZoneRisk := optional && p.dependsOnZone(nodes) && !p.dependsOnZone(nodes[:have])
	if addsZoneRisk && p.fitsZones(len(nodes)) {
		return // The system shard waits until the other zones have usable nodes.
	}
	p.move(s, p.lead(s, nodes), fmt.Sprintf("grows from %d to %d replicas", have, len(nodes)))
}

// shrink removes two replicas, or one if that makes the number odd. If that would leave a single
// copy without good reason, or give up copies that undecided nodes could hold, it replaces a lost
// replica instead.
func (p *plan) shrink(s int) {
	nodes := p.shards[s].nodes
	have, leaves, lost := len(nodes), false, false
	for _, n := range nodes {
		leaves = leaves || p.nodes[n].State == Leaving
		lost = lost || p.nodes[n].lost()
	}
	// A node that died, or that is leaving to be replaced, is no reason to shrink to one copy,
	// which could die too. The only reasons are that an operator drains all nodes but one, or asks
	// for one copy.
	mayStay := p.settled + len(p.undecided)
	drainsToOne := leaves && mayStay == 1
	keepsThree := have == 3 && !drainsToOne && p.wanted(s) > 1
	awaitsUndecided := leaves && have <= min(p.replicas, mayStay) && len(p.undecided) > 0
	if keepsThree || awaitsUndecided {
		if lost {
			p.replace(s)
		}
		return
	}
	for len(nodes) > have-2+(have+1)%2 {
		drop := p.worst(nodes)
		if i := slices.IndexFunc(nodes, p.shards[s].lags); i >= 0 && !p.nodes[drop].lost() {
			drop = nodes[i]
		}
		nodes = without(nodes, drop)
	}
	following := slices.DeleteFunc(slices.Clone(nodes), p.shards[s].lags)
	if 2*p.alive(following) > len(nodes) && p.keeps(s, nodes) {
		p.move(s, p.lead(s, nodes), fmt.Sprintf("shrinks from %d to %d replicas", have, len(nodes)))
	}
}

// keeps reports whether nodes includes more than half of shard s's live replicas. Fewer than two
// nodes cannot meet that rule and are exempt.
func (p *plan) keeps(s int, nodes []int) bool {
	return len(nodes) < 2 || 2*p.alive(nodes) > p.alive(p.shards[s].nodes)
}

// without returns a copy of nodes that lacks n.
func without(nodes []int, n int) []int {
	rest := make([]int, 0, len(nodes)+1)
	for _, m := range nodes {
		if m != n {
			rest = append(rest, m)
		}
	}
	return rest
}
