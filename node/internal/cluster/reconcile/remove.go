package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/planner"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	removalPollInterval = time.Second // how often a removed node checks whether it may stop
	// If no node takes over the replicas for this long, none will, because even a new planner knows
	// the nodes by then.
	removalIdleTimeout = 2 * peer.Proven
)

// AwaitRemoval waits until the cluster can do without this node, which was removed. It returns
// false if ctx ends first.
func (rc *Reconciler) AwaitRemoval(ctx context.Context) bool {
	rc.rt.Log.Warn("removed from the cluster: the node stops once its replicas have moved")
	// These track when a replica last moved or may have moved, and when the moves were last known.
	movedAt, knownAt, logged := rc.rt.Clock.Now(), rc.rt.Clock.Now(), false
	for len(rc.ReplicasLeft()) > 0 {
		now := rc.rt.Clock.Now()
		moves, err := rc.movesPending(ctx)
		if err == nil {
			knownAt = now
		}
		if err != nil || moves {
			movedAt = now
		}
		// Electing a new owner of the system shard takes less time.
		stuck := now-knownAt >= 2*removalIdleTimeout
		if now-movedAt >= removalIdleTimeout {
			if !rc.neededForQuorum() {
				break
			}
			stuck = true
		}
		if stuck && !logged {
			rc.rt.Log.Error("removed from the cluster, and cannot end yet: a shard still needs its vote, or has no owner: start other nodes")
			logged = true
		}
		if !syncx.Sleep(ctx, removalPollInterval) {
			return false
		}
	}
	return true
}

// movesPending reports whether replicas are being moved off this node, or may be.
func (rc *Reconciler) movesPending(ctx context.Context) (bool, error) {
	ctx, cancel := rc.rt.WithDefaultTimeout(ctx)
	defer cancel()
	moves, err := planner.Fetch(ctx, rc.routers, planner.Informed)
	return slices.ContainsFunc(moves, func(m *wire.Move) bool {
		if m.GetBusy() && rc.shards.Locals[m.GetShard()].Replica() != nil {
			return true
		}
		return len(m.GetTo()) > 0 && slices.Contains(slices.Concat(m.GetFrom(), m.GetTo()), rc.rt.ID.Node)
	}), err
}

// neededForQuorum reports whether a shard with a local replica may lose quorum without this node,
// not counting other nodes that are removed or away. It returns true if that cannot be determined.
func (rc *Reconciler) neededForQuorum() bool {
	removed, err := rc.removedNodes()
	if err != nil {
		return true
	}
	for _, local := range rc.shards.Locals {
		if local.Replica() != nil && (local.ReplicaOn(rc.rt.ID.Node) == 0 || !rc.matchesLayout(local)) {
			// The Raft group still includes this replica, or does not yet have all of its voters.
			return true
		}
		all := local.Replicas()
		stay := 0
		for _, r := range all {
			id := r.GetNode()
			remains := id != rc.rt.ID.Node && rc.peers.Alive(id) && !removed[id]
			if remains && rc.replicaKeepsUp(local, r) {
				stay++
			}
		}
		here := slices.ContainsFunc(all, func(r *wire.Replica) bool { return r.GetNode() == rc.rt.ID.Node })
		if here && stay <= len(all)/2 {
			return true
		}
	}
	return false
}

// replicaKeepsUp reports whether a replica on another node keeps up with its shard, which gossip
// cannot tell.
func (rc *Reconciler) replicaKeepsUp(local *shard.Local, r *wire.Replica) bool {
	ctx, cancel := context.WithTimeout(rc.rt.Ctx, rc.rt.Timing().Election)
	defer cancel()
	reply := &wire.FollowReply{}
	err := rc.peers.Call(ctx, r.GetNode(), wire.MethodFollow, &wire.FollowRequest{Header: rc.peers.Header(), Shard: uint32(local.ID), Replica: r.GetId()}, reply)
	return err == nil && reply.GetOutcome() == wire.Outcome_DONE
}

// matchesLayout reports whether, according to the shard's owner, the membership matches the newest
// layout that this node knows.
func (rc *Reconciler) matchesLayout(local *shard.Local) bool {
	ctx, cancel := context.WithTimeout(rc.rt.Ctx, rc.rt.AttemptTimeout())
	defer cancel()
	id, err := rc.routers.Routers[local.ID].Identify(ctx, 0)
	return err == nil && id.GetLaidOut() == local.Layout().GetGeneration()
}

// removedNodes returns the removed nodes, as read from the owner of the system shard.
func (rc *Reconciler) removedNodes() (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(rc.rt.Ctx, rc.rt.AttemptTimeout())
	defer cancel()
	m, err := rc.cluster.ReadMap(ctx)
	if err != nil {
		return nil, err
	}
	return m.Removed, nil
}
