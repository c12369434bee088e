package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	removalLook = time.Second // how often a removed node checks whether it may stop
	// If no node takes over the replicas for this long, none will, because even a new planner knows
	// the nodes by then.
	removalQuiet = 2 * proven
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
	ctx, end, err := n.begin(ctx, true)
	if err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	defer end()
	cl, err := n.waitCluster(ctx)
	if err != nil {
		return err
	}
	m, ok := n.net.gossip.Member(id)
	if !slices.Contains(cl.nodes(), id) && !(ok && m.Cluster == cl.plan.GetCluster()) {
		return fmt.Errorf("remove node %s: %w", id, ErrNotFound)
	}
	if _, err := n.system().Put(ctx, removedPrefix+id, nil, nil); err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	return nil
}

// followRemovals watches for removed nodes until ctx ends. If this node is removed, it stops the
// node and returns.
func (n *Node) followRemovals(ctx context.Context) {
	cl := n.cluster.Load()
	for ctx.Err() == nil {
		for e, err := range n.system().Watch(ctx, removedPrefix, &WatchOptions{Initial: true, Relist: true}) {
			if err != nil {
				break
			}
			if e.Type != EventPut {
				continue
			}
			id := strings.TrimPrefix(e.Record.Key, removedPrefix)
			if id == n.ID() {
				n.endRemoved(ctx)
				return
			}
			cl.removed.LoadOrStore(id, new(atomic.Int64))
		}
		sleep(ctx, lastPause)
	}
}

// departed reports whether a node was removed and has been down for Config.ReplaceAfter, and so
// will never return. A removed node that still runs may be needed until its replicas have moved,
// and it may be partitioned for a while.
func (n *Node) departed(cl *cluster, id string) bool {
	x, removed := cl.removed.Load(id)
	if !removed {
		return false
	}
	since, now := x.(*atomic.Int64), int64(n.env.Clock.Now())
	m, known := n.net.gossip.Member(id)
	// A young process may simply not have heard of the node yet.
	if known && m.State <= membership.Suspect || !known && n.age() < proven {
		since.Store(0)
		return false
	}
	since.CompareAndSwap(0, now)
	return time.Duration(now-since.Load()) >= n.c.ReplaceAfter
}

// endRemoved stops this node, which has been removed, as soon as the cluster can do without it.
func (n *Node) endRemoved(ctx context.Context) {
	n.logAside(func() { n.log.Warn("removed from the cluster: ends when its replicas are elsewhere") })
	// These track when a replica last moved or may have moved, and when the moves were last known.
	moved, known, said := n.env.Clock.Now(), n.env.Clock.Now(), false
	for len(n.replicasLeft(n.cluster.Load())) > 0 {
		now := n.env.Clock.Now()
		moves, err := n.moves(ctx)
		if err == nil {
			known = now
		}
		if err != nil || moves {
			moved = now
		}
		// Electing a new owner of the system shard takes less time.
		stuck := now-known >= 2*removalQuiet
		if now-moved >= removalQuiet {
			if !n.needed() {
				break
			}
			stuck = true
		}
		if stuck && !said {
			n.logAside(func() {
				n.log.Error("removed from the cluster, and cannot end yet: a shard still needs its vote, or has no owner: start other nodes")
			})
			said = true
		}
		if !sleep(ctx, removalLook) {
			return
		}
	}
	actx, cancel := context.WithTimeout(ctx, 2*n.c.DrainTimeout)
	defer cancel()
	if err := n.retire(actx); err != nil {
		n.logAside(func() { n.log.Warn("removed from the cluster before all was handed over", "err", err) })
	}
	if n.ending(StateRemoved, ErrRemoved) {
		n.endAside("node ends", "err", ErrRemoved)
	}
}

// moves reports whether replicas are being moved off this node, or may be.
func (n *Node) moves(ctx context.Context) (bool, error) {
	moves, err := n.Plan(ctx)
	return slices.ContainsFunc(moves, func(m Move) bool {
		return m.Busy && n.group(m.Shard).here() != nil || len(m.To) > 0 && slices.Contains(slices.Concat(m.From, m.To), n.ID())
	}), err
}

// needed reports whether a shard with a local replica may lose quorum without this node, not
// counting other nodes that are removed or away. It returns true if that cannot be determined.
func (n *Node) needed() bool {
	removed, err := n.removed()
	if err != nil {
		return true
	}
	for _, g := range n.cluster.Load().groups {
		if g.here() != nil && (g.replicaOn(n.ID()) == 0 || !n.asLaidOut(g)) {
			// The Raft group still includes this replica, or does not yet have all of its voters.
			return true
		}
		all := g.replicas()
		stay := 0
		for _, r := range all {
			if id := r.GetNode(); id != n.ID() && n.alive(id) && !removed[id] && n.keepsUp(g, r) {
				stay++
			}
		}
		here := slices.ContainsFunc(all, func(r *wire.Replica) bool { return r.GetNode() == n.ID() })
		if here && stay <= len(all)/2 {
			return true
		}
	}
	return false
}

// keepsUp reports whether a replica on another node keeps up with its shard, which gossip cannot
// tell.
func (n *Node) keepsUp(g *group, r *wire.Replica) bool {
	ctx, cancel := context.WithTimeout(n.life.ctx, n.c.ElectionTimeout)
	defer cancel()
	reply := &wire.FollowReply{}
	err := n.ask(ctx, r.GetNode(), wire.MethodFollow, &wire.FollowRequest{Header: n.header(), Shard: uint32(g.id), Replica: r.GetId()}, reply)
	return err == nil && reply.GetOutcome() == wire.Outcome_DONE
}

// asLaidOut reports whether, according to the shard's owner, the membership matches the newest
// layout that this node knows.
func (n *Node) asLaidOut(g *group) bool {
	ctx, cancel := context.WithTimeout(n.life.ctx, n.attemptTime())
	defer cancel()
	id, err := g.identify(ctx, 0)
	return err == nil && id.GetLaidOut() == g.set.Load().GetGeneration()
}

// removed returns the removed nodes, as read from the owner of the system shard.
func (n *Node) removed() (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(n.life.ctx, n.attemptTime())
	defer cancel()
	m, err := n.readMap(ctx)
	if err != nil {
		return nil, err
	}
	return m.removed, nil
}
