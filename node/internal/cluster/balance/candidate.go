package balance

import (
	"math"
	"slices"

	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// Successor returns the replica that should take over a shard when this node leaves, or 0 if none
// appears to be alive. An unfit node is avoided, and one that is also leaving is the
// last choice.
func (b *Balancer) Successor(local *shard.Local) uint64 {
	var candidates, unfit, leaving []candidate
	for _, r := range local.Replica().Voters() {
		id := r.GetNode()
		switch m, _ := b.peers.Gossip.Member(id); {
		case id == b.rt.ID.Node:
		case b.peers.Stays(id) && fitness.UnfitForShards(m):
			unfit = append(unfit, b.candidateOf(local, id))
		case b.peers.Stays(id):
			candidates = append(candidates, b.candidateOf(local, id))
		case b.peers.Alive(id):
			leaving = append(leaving, b.candidateOf(local, id))
		}
	}
	if len(candidates) == 0 {
		candidates = unfit
	}
	if len(candidates) == 0 {
		candidates = leaving
	}
	return local.ReplicaOn(chooseOwner(candidates, ""))
}

// candidate describes how well suited a node with a replica of a shard is to own that shard.
type candidate struct {
	node    string
	runsOwn bool // whether an Own call runs on the node; matters only for user shards
	// The number of free slots. For the shard's current owner, it is nonzero if every Own call
	// there runs for this shard.
	freeSlots int
	unfit     bool
	damaged   bool // The node is unfit because of damage.
	yields    bool // see shard.Replica.Yields; known only for this node
}

// Ranks of candidate owners. Higher is better.
const (
	rankIdle = iota // no Own call runs on the node
	rankFull        // an Own call runs but has no free slot
	rankFree
)

func (s candidate) rank() int {
	switch {
	case !s.runsOwn:
		return rankIdle
	case s.freeSlots == 0:
		return rankFull
	default:
		return rankFree
	}
}

// score orders candidates by rank, and then by fitness. Work that no fit node has room for thus
// stays on an unfit node. Damage is worse than any other reason to be unfit.
func (s candidate) score() int {
	switch {
	case s.yields:
		return 0
	case s.damaged:
		return 3*s.rank() + 1
	case s.unfit:
		return 3*s.rank() + 2
	}
	return 3*s.rank() + 3
}

// chooseOwner returns the node that should own a shard, or "" if there is none. The candidates are
// in order of preference. The argument self is the current owner, or "" if the current owner does
// not count.
//
// A shard moves to a candidate of higher score. It moves to one of equal score only if that candidate
// is preferred and the move cannot cause a move back. So a shard never moves from one full or unfit
// node to another, or into a node's last free slot, which another owner may have chosen too.
func chooseOwner(candidates []candidate, self string) string {
	best := 0
	for _, s := range candidates {
		best = max(best, s.score())
	}
	i := slices.IndexFunc(candidates, func(s candidate) bool { return s.node == self && s.score() == best })
	if i >= 0 && (candidates[i].rank() == rankFull || candidates[i].unfit) {
		return self
	}
	for _, s := range candidates {
		takesLastSlot := s.node != self && s.rank() != rankIdle && s.freeSlots == 1
		mayMoveBack := i >= 0 && takesLastSlot
		if s.score() == best && !mayMoveBack {
			return s.node
		}
	}
	return ""
}

// ownCandidate describes this node as a candidate for a shard that it owns.
func (b *Balancer) ownCandidate(local *shard.Local) candidate {
	runs, _ := b.workers.Room()
	s := candidate{node: b.rt.ID.Node, runsOwn: runs && local.ID != 0, freeSlots: math.MaxInt, unfit: b.fitness.UnfitForShards()}
	s.unfit = s.unfit || local.Restriction().Refuses(local.ID)
	s.damaged, s.yields = b.fitness.Verdict() == fitness.Damage, local.Replica().Yields()
	if b.workers.Waits(local) {
		s.freeSlots = 0
	}
	return s
}

// candidateOf describes another node as a candidate for a shard, according to gossip.
func (b *Balancer) candidateOf(local *shard.Local, node string) candidate {
	m, _ := b.peers.Gossip.Member(node)
	s := candidate{node: node, unfit: fitness.UnfitForShards(m), damaged: fitness.HasDamage(m)}
	if m.Runs && local.ID != 0 {
		s.runsOwn, s.freeSlots = true, m.Room
		if s.freeSlots < 0 {
			s.freeSlots = math.MaxInt
		}
	}
	return s
}

// pinned narrows the candidates to the node that a test has pinned the shard to, if it is among them.
func (b *Balancer) pinned(local *shard.Local, candidates []candidate) []candidate {
	if pin := b.rt.Env.PinnedOwner; pin != nil {
		node := pin(local.ID)
		for i, c := range candidates {
			if c.node == node {
				return candidates[i : i+1]
			}
		}
	}
	return candidates
}

// Settled reports whether this node is the best owner of every shard that it owns, among the
// replicas that are alive. Tests use it to wait for the balancer.
func (b *Balancer) Settled() bool {
	self := b.rt.ID.Node
	for _, local := range b.shards.Locals {
		if local.Owned() == nil {
			continue
		}
		var candidates []candidate
		for _, r := range local.Replica().Voters() {
			if id := r.GetNode(); id == self {
				candidates = append(candidates, b.ownCandidate(local))
			} else if b.peers.Stays(id) {
				candidates = append(candidates, b.candidateOf(local, id))
			}
		}
		if b.nextOwner(local, b.pinned(local, candidates)) != self {
			return false
		}
	}
	return true
}
