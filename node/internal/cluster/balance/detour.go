package balance

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/shard"
)

// A layout may prefer a replica that does not vote yet. Handing the shard to another voter would then be
// a detour, which interrupts the work twice. The waits in this file avoid detours. Only a working owner
// waits, so no election depends on them.

// maxLearnerWait is how long the balancer waits for the preferred replica to vote.
const maxLearnerWait = 30 * time.Second

// preferredNode returns the first node in the shard's layout, or "".
func preferredNode(local *shard.Local) string {
	if replicas := local.Replicas(); len(replicas) > 0 {
		return replicas[0].GetNode()
	}
	return ""
}

// prefersLearner reports whether this node owns a shard whose preferred node runs, but does not vote yet.
func (b *Balancer) prefersLearner(local *shard.Local) bool {
	o, node := local.Owned(), preferredNode(local)
	return o != nil && o.Replica().Voting()[local.ReplicaOn(node)] == "" && b.peers.Stays(node)
}

// observeLearners records since when each shard has preferred a learner.
func (b *Balancer) observeLearners(now time.Duration) {
	for _, local := range b.shards.Locals {
		if !b.prefersLearner(local) {
			delete(b.learnerSince, local.ID)
		} else if _, known := b.learnerSince[local.ID]; !known {
			b.learnerSince[local.ID] = now
		}
	}
}

// isDetour reports whether the shard should wait for a better target than the given node. A trial does
// not wait, and neither does a move to a fitter node or to a node that can work on the shard.
func (b *Balancer) isDetour(local *shard.Local, to string, now time.Duration) bool {
	if b.stopsWork(local, to) {
		return true
	}
	since, known := b.learnerSince[local.ID]
	if !b.prefersLearner(local) || known && now-since >= maxLearnerWait {
		return false
	}
	if b.improves(local, to) || to == b.fitness.Work.TrialNode(local.ID) {
		return false
	}
	// With a lower score, the preferred node would not get the shard as a voter either.
	return b.candidateOf(local, preferredNode(local)).score() >= b.candidateOf(local, to).score()
}

// stopsWork reports whether a handover would leave the shard without a worker while a new replica catches
// up. The owner then stays for longer than maxLearnerWait, even if that replica's node fails. The planner
// ends the wait when it gives up on the replica.
func (b *Balancer) stopsWork(local *shard.Local, to string) bool {
	if catchesUp := b.prefersLearner(local) || len(local.Layout().GetLeaving()) > 0; !catchesUp {
		return false
	}
	own := b.ownCandidate(local)
	if own.yields { // The new replica waits for another owner.
		return false
	}
	return own.runsOwn && !b.candidateOf(local, to).runsOwn
}

// improves reports whether a node would be a better owner than this node, whatever the layout says.
func (b *Balancer) improves(local *shard.Local, node string) bool {
	return b.candidateOf(local, node).score() > b.ownCandidate(local).score()
}

// Pause keeps the balancer from starting handovers until resume is called. A stopping node
// hands its shards over itself, because it must wait for their callbacks.
func (b *Balancer) Pause() (resume func()) {
	b.pauses.Add(1)
	return func() { b.pauses.Add(-1) }
}

// ReadyToYield reports whether a node that stops for good should hand its shards over now. That is the
// case once every layout prefers another voter, or if a shard would be better off on its next voter.
func (b *Balancer) ReadyToYield() bool {
	owned := slices.DeleteFunc(slices.Clone(b.shards.Locals), func(l *shard.Local) bool { return l.Owned() == nil })
	urgent := func(l *shard.Local) bool {
		to := b.Successor(l)
		return to != 0 && b.improves(l, l.NodeOf(to))
	}
	undecided := func(l *shard.Local) bool { return preferredNode(l) == b.rt.ID.Node || b.prefersLearner(l) }
	return slices.ContainsFunc(owned, urgent) || !slices.ContainsFunc(owned, undecided)
}
