package planner

import (
	"context"
	"slices"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// superseded reports whether an absent node has returned under its name with an empty disk, and has
// passed its probation. The old disk is then probably lost, so the default wait for it is pointless.
//
// Names need not be unique. The namesake must therefore be the only running node of that name, and must
// have appeared when the absent node left, or later. It must also be in its first start, so that two
// nodes with one name cannot supersede each other in turns.
func (p *Planner) superseded(id string, proven []string) bool {
	name := p.peers.Name(id)
	if name == "" || p.rt.Config.ReplaceAfterChosen {
		return false
	}
	namesakes := p.peers.Gossip.Select(func(m membership.Member) bool { return m.Name == name && peer.Up(m) })
	if len(namesakes) != 1 {
		return false
	}
	namesake := namesakes[0]
	// Gossip may notice the failure only after the namesake has joined.
	appearedSince := p.age(namesake.ID) < p.rt.Clock.Now()-p.absent[id].since+peer.Probation
	_, seen := p.peers.Gossip.Member(id) // Otherwise the node left before this process began to watch.
	return (appearedSince || !seen) && namesake.Incarnation == 1 && slices.Contains(proven, namesake.ID)
}

// endWait ends the wait for an absent node, also for later planners.
func (p *Planner) endWait(ctx context.Context, id string) error {
	err := p.store.Write(ctx, p.o.Token(), topology.Change{Key: topology.WaitPrefix + id, Delete: true})
	if err == nil {
		p.rt.Log.Info("rebuilding the replicas of an absent node now, because a new node has its name", "node", p.peers.Label(id))
	}
	return err
}
