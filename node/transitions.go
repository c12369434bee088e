package node

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// ownerLogInterval is the shortest time between two checks of all shards for new owners.
const ownerLogInterval = 100 * time.Millisecond

// logMembers logs the joins, restarts, departures and failures of other nodes, until ctx ends.
func (n *Node) logMembers(ctx context.Context) {
	type seen struct {
		state       MemberState
		incarnation uint64
	}
	last, draining, unfit := map[string]seen{}, map[string]bool{}, map[string]UnfitReason{}
	kept := 0
	for m := range n.peers.Gossip.Watch(ctx) {
		n.noteFitness(m, unfit)
		if !m.Drains {
			delete(draining, m.ID)
		} else if !draining[m.ID] {
			draining[m.ID] = true
			n.noteMember(TimelineDraining, m.ID)
		}
		was, known := last[m.ID]
		now := seen{m.State, m.Incarnation}
		if m.State != MemberAlive { // A restarted node's record arrives before it counts as alive.
			now.incarnation = was.incarnation
		}
		if m.ID == n.ID() || m.State == MemberSuspect || now == was {
			continue
		}
		last[m.ID] = now
		kv := []any{"peer", m.Name, "addr", m.Addr, "id", m.ID}
		switch {
		case m.State == MemberFailed:
			n.rt.Log.Warn("member failed", kv...)
			n.noteMember(TimelineFailed, m.ID)
		case m.State == MemberLeft:
			n.rt.Log.Info("member left", kv...)
			n.noteMember(TimelineLeft, m.ID)
		case !known:
			n.rt.Log.Info("member joined", kv...)
			n.noteMember(TimelineJoined, m.ID)
			if len(last) < 2*kept {
				// Prune the maps only when they have doubled. Pruning at every join would take quadratic
				// time.
				continue
			}
			for id := range last { // Forget the nodes that gossip has forgotten.
				if _, ok := n.peers.Gossip.Addr(id); !ok {
					delete(last, id)
					delete(draining, id)
					delete(unfit, id)
				}
			}
			kept = len(last)
		case m.Incarnation != was.incarnation:
			n.rt.Log.Info("member restarted", kv...)
			n.noteMember(TimelineRestarted, m.ID)
		default:
			n.rt.Log.Info("member is reachable again", kv...)
			n.noteMember(TimelineReachable, m.ID)
		}
	}
}

// logOwners logs each new owner of the shards that have a replica on this node, until ctx ends.
func (n *Node) logOwners(ctx context.Context) {
	cl := n.cluster.Load()
	last := make([]ShardStatus, len(cl.parts))
	for {
		changed := cl.shards.OwnersChanged()
		for i, g := range cl.parts {
			now := n.shardStatus(g)
			if now.Owner == "" || now.Token <= last[i].Token {
				continue
			}
			kv := []any{"shard", i, "owner", n.label(now.Owner), "token", uint64(now.Token)}
			if last[i].Owner != "" {
				kv = append(kv, "previous", n.label(last[i].Owner))
			}
			n.rt.Log.Info("shard has a new owner", kv...)
			n.noteOwner(i, now.Owner, now.Token)
			last[i] = now
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
		if !syncx.Sleep(ctx, ownerLogInterval) {
			return
		}
	}
}
