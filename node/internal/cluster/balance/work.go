package balance

import (
	"slices"

	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// Placement describes the shards to the monitor of failing work.
func (b *Balancer) Placement() *work.Placement {
	return &work.Placement{Share: b.share, MayHold: func(id uint64) bool {
		return id < uint64(len(b.shards.Locals)) && b.shards.Locals[id].ReplicaOn(b.rt.ID.Node) != 0
	}}
}

// share counts the user shards that this node owns, or that their owners will hand to it.
func (b *Balancer) share() (count int) {
	// A last free slot gets only a shard that waits for a slot, and gets it soon.
	_, room := b.workers.Room()
	takes := room != 1 || b.peers.Age() < peer.Proven+shard.StableFor
	for _, local := range b.shards.Locals[1:] {
		if local.Owned() != nil || takes && b.isPreferred(local) {
			count++
		}
	}
	return count
}

// isPreferred reports whether this node is the best owner in the shard's layout, even if its replica
// has yet to catch up.
func (b *Balancer) isPreferred(local *shard.Local) bool {
	var candidates []candidate
	for _, r := range local.Replicas() {
		if id := r.GetNode(); id == b.rt.ID.Node {
			own := b.ownCandidate(local)
			own.runsOwn = true // The set that asks may be just about to call Own.
			candidates = append(candidates, own)
		} else if b.peers.Stays(id) {
			candidates = append(candidates, b.candidateOf(local, id))
		}
	}
	return chooseOwner(candidates, "") == b.rt.ID.Node
}

// nextOwner is chooseOwner for a shard of this node, except that a trial comes first.
func (b *Balancer) nextOwner(local *shard.Local, candidates []candidate) string {
	trier := b.fitness.Work.TrialNode(local.ID)
	if local.Restriction().Trial.Has(local.ID) {
		trier = b.rt.ID.Node
	}
	if slices.ContainsFunc(candidates, func(c candidate) bool { return c.node == trier && c.rank() == rankFree }) {
		return trier
	}
	return chooseOwner(candidates, b.rt.ID.Node)
}
