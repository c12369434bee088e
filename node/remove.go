package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/departure"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// Remove permanently removes the node with the given UUID from the cluster. The node need not be
// running. A nil error means that the removal is recorded; [Node.Plan] reports the moves that
// remain.
//
// The node's replicas are re-replicated on other nodes at once, as far as nodes are available,
// instead of after [Config.ReplaceAfter].
//
// If the node is running, it first hands over what it can and then stops. Its holds are lost, its
// calls fail with [ErrRemoved], and [Node.Err] returns that error. Its process keeps running. The
// node does not stop while a shard would lose quorum without it.
//
// A removed node can never rejoin. To reuse its machine, start a new node with an empty directory.
//
// Remove returns [ErrNotFound] if no such node is known. Other errors are those of [Shard.Put].
func (n *Node) Remove(ctx context.Context, id string) error {
	ctx, end, err := callctx.Begin(ctx, n.rt, true)
	if err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	m, ok := n.peers.Gossip.Member(id)
	if !slices.Contains(cl.Nodes(), id) && !(ok && m.Cluster == cl.Plan.GetCluster()) {
		return fmt.Errorf("remove node %s: %w", id, ErrNotFound)
	}
	if _, err := n.systemShard().Put(ctx, topology.RemovedPrefix+id, nil, nil); err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	return nil
}

// stopWhenRemoved stops the node once it was removed and the cluster can do without it.
func (n *Node) stopWhenRemoved(ctx context.Context) {
	cl := n.cluster.Load()
	if !cl.FollowRemovals(ctx) || !cl.reconciler.AwaitRemoval(ctx) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*n.cfg.DrainTimeout)
	defer cancel()
	n.announceStop(departure.Closing)
	if err := n.retire(bridge.WithoutReplacement(ctx), 0); err != nil {
		n.rt.Log.Warn("removed from the cluster before all shards were handed over", "err", err)
	}
	if n.beginStop(StateRemoved, ErrRemoved) {
		n.stopAsync("node is stopping", "err", ErrRemoved)
	}
}
