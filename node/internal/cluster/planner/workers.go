package planner

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/place"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// workerGrace is how long a node still counts as a worker after its Own has ended or it has
// restarted, so that a short break changes no layout.
const workerGrace = 30 * time.Second

// workerHistory holds the time at which each node last counted as running Own.
type workerHistory map[string]time.Duration

// markIdle marks the nodes that run no Own, provided that some other node is a worker.
func (h workerHistory) markIdle(in place.Input, member func(id string) (membership.Member, bool), age func(id string) time.Duration, now time.Duration) {
	maps.DeleteFunc(h, func(_ string, at time.Duration) bool { return now-at > workerGrace })
	if len(h) == 0 && !slices.ContainsFunc(in.Nodes, func(x place.Node) bool { m, _ := member(x.ID); return m.Runs }) {
		return
	}
	for i, x := range in.Nodes {
		m, known := member(x.ID)
		// Own ends before its node leaves, so only the layout shows whether an absent node is a worker.
		absent := !known || m.Leaves || !peer.Up(m)
		prefers := func(s place.Shard) bool { return slices.Index(s.Nodes, x.ID) == 0 }
		if m.Runs || absent && slices.ContainsFunc(in.Shards[1:], prefers) {
			h[x.ID] = now
		}
		_, works := h[x.ID]
		// A new planner has no history of a node that has just restarted.
		if !works {
			justRestarted := m.Incarnation > 1 && age(x.ID) < workerGrace
			works = justRestarted && slices.ContainsFunc(in.Shards[1:], prefers)
		}
		in.Nodes[i].Idle = !works
		in.Nodes[i].Paused = !m.Runs
	}
}

// markWarmingUp marks the idle nodes that have restarted within ReplaceAfter. Many programs fill a cache before
// they call Own, which can take longer than workerGrace. ReplaceAfter is how long the operator allows a restart
// to take. A first start does not count, because a new cluster should reach its final layout at once.
func (p *Planner) markWarmingUp(nodes []place.Node) {
	for i, x := range nodes {
		m, _ := p.peers.Gossip.Member(x.ID)
		nodes[i].WarmingUp = x.Idle && m.Incarnation > 1 && p.age(x.ID) < p.rt.Config.ReplaceAfter
	}
}

// restoreWorkers appends a move that cancels the replacement of a shard's only worker, if that worker has
// returned before the new replica has caught up. Only a replica in the layout is given the ownership, so
// the work would otherwise wait for the copy. It skips shards that already have a move.
func (p *Planner) restoreWorkers(ctx context.Context, moves []place.Move, in place.Input, sets []*wire.ReplicaSet, reports []*wire.Identity) []place.Move {
	if p.mu.Lock(ctx) != nil {
		return moves
	}
	defer p.mu.Unlock()
	for s := 1; s < len(sets); s++ {
		shard, leaving := in.Shards[s], sets[s].GetLeaving()
		if len(leaving) != 1 || hasMove(moves, s) {
			continue
		}
		worker := leaving[0].GetNode()
		voters := slices.DeleteFunc(slices.Clone(shard.Nodes), func(id string) bool { return !slices.Contains(shard.Voters, id) })
		replacesOne := len(voters) == len(shard.Nodes)-1
		hasWorker := reports[s].GetNode() == worker || slices.ContainsFunc(voters, p.runsOwn)
		if reports[s] == nil || !replacesOne || hasWorker {
			continue
		}
		if p.runsOwn(worker) && p.hasReturnedLocked(worker, in.Nodes, p.progress[s].since) {
			why := "node " + worker + " is back, and no other replica runs Own"
			moves = append(moves, place.Move{Shard: s, Nodes: slices.Insert(voters, 0, worker), Why: why})
		}
	}
	return moves
}

// runsOwn reports whether a node calls Own and is not stopping.
func (p *Planner) runsOwn(id string) bool {
	m, _ := p.peers.Gossip.Member(id)
	return m.Runs && peer.Staying(m)
}

// hasReturnedLocked reports whether a node was last seen to appear at the given time or later, and is
// usable. Each return thus cancels a shard's move only once. A node that keeps crashing cancels nothing.
func (p *Planner) hasReturnedLocked(id string, nodes []place.Node, since time.Duration) bool {
	m, _ := p.peers.Gossip.Member(id)
	usable := slices.ContainsFunc(nodes, func(n place.Node) bool { return n.ID == id && n.State == place.Usable })
	return usable && !m.Shaky && p.aliveSince[id] >= since
}
