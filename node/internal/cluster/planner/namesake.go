package planner

import (
	"context"
	"math"
	"slices"

	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// superseded reports whether an absent node has returned under its name with an empty disk, and has
// passed its probation. The old disk is then probably lost, so the default wait for it is pointless.
func (p *Planner) superseded(id string, proven []string) bool {
	if p.rt.Config.ReplaceAfterChosen {
		return false
	}
	downtime := p.rt.Clock.Now() - p.absent[id].since
	if _, seen := p.peers.Gossip.Member(id); !seen { // The node left before this process began to watch.
		downtime = math.MaxInt64
	}
	return slices.Contains(proven, p.peers.Successor(id, downtime))
}

// endWait ends the wait for an absent node, also for later planners.
func (p *Planner) endWait(ctx context.Context, id string) error {
	err := p.store.Write(ctx, p.o.Token(), topology.Change{Key: topology.WaitPrefix + id, Delete: true})
	if err == nil {
		p.rt.Log.Info("rebuilding the replicas of an absent node now, because a new node has its name", "node", p.peers.Label(id))
	}
	return err
}
