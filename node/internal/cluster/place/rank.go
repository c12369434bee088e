package place

import (
	"cmp"
	"slices"
)

// A rank lists what speaks against a node as the place of a new replica. Each field outweighs all
// later fields.
type rank struct {
	slow bool // a replica of the shard failed to catch up on the node
	// doubts counts the signs that the replica may not last. A node that has just joined, as in a failing
	// rollout, often disappears with its disk, and nodes that start together often fail together.
	doubts   int
	majority bool // the node's zone would hold a majority, although the zones can prevent that
	unfit    bool // the node is unfit, but helps to prevent such a majority
	full     bool // the node has four times its share
	inZone   int  // the shard's other replicas in the node's zone
	idle     bool // the node runs no Own, and the shard needs a worker
}

// compare returns a negative number if r is the better rank.
func (r rank) compare(other rank) int {
	return cmp.Or(
		falseFirst(r.slow, other.slow),
		r.doubts-other.doubts,
		falseFirst(r.majority, other.majority),
		falseFirst(r.unfit, other.unfit),
		falseFirst(r.full, other.full),
		r.inZone-other.inZone,
		falseFirst(r.idle, other.idle),
	)
}

// ranking returns a function that ranks a node for a replica of shard s in addition to nodes.
func (p *plan) ranking(s int, nodes []int) func(n int) rank {
	besideYoung := p.anyYoung(nodes)
	besideProbation := slices.ContainsFunc(nodes, func(n int) bool { return p.nodes[n].OnProbation })
	needsWorker := s > 0 && p.mixed && p.workers(nodes) < wantedWorkers
	waivesCap := needsWorker && !p.hasWorkerBelowCap(nodes)
	goal := p.goal(s)
	zonesSuffice := goal > 1 && p.fitsZones(goal)
	return func(n int) rank {
		x := &p.nodes[n]
		r := rank{slow: p.isSlow(s, n), inZone: p.inZone(nodes, x.zone), idle: needsWorker && x.Idle}
		if x.Idle || !waivesCap {
			r.full = p.full(n)
		}
		if zonesSuffice && x.zone > 0 {
			r.majority = r.inZone >= goal/2
			r.unfit = x.Unfit && !r.majority
		}
		// A new planner takes every node for New during its first 30 s. The second and third doubts tell
		// the nodes apart even then, and keep two processes of one rollout from forming a majority. An unfit
		// node shares each doubt, so that it never outranks a fit node that is merely new.
		if x.New || x.Unfit && !r.unfit {
			r.doubts++
		}
		if besideYoung && (x.Young || x.Unfit) {
			r.doubts++
		}
		if besideProbation && (x.OnProbation || x.Unfit) {
			r.doubts++
		}
		return r
	}
}

// hasWorkerBelowCap reports whether a fit worker that is not full could join nodes.
func (p *plan) hasWorkerBelowCap(nodes []int) bool {
	for n := range p.nodes {
		if p.nodes[n].provenWorker() && p.free(nodes, n) && !p.full(n) {
			return true
		}
	}
	return false
}

// falseFirst orders false before true.
func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
