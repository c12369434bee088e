package bootstrap

import (
	"context"
	"slices"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// AwaitPeers waits, for at most an election timeout, until gossip shows all nodes of the plan as
// members of its cluster. It returns at once on a node that is not in the plan.
//
// A new cluster elects its leaders faster than gossip spreads. Without this wait, a ready node could
// list too few members, and the planner would mark the others as away.
func (b *Bootstrapper) AwaitPeers(ctx context.Context, plan *wire.Plan) {
	if !slices.Contains(plan.GetNodes(), b.rt.ID.Node) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, b.rt.Timing().Election)
	defer cancel()
	missing := func(id string) bool {
		m, _ := b.peers.Gossip.Member(id)
		return id != b.rt.ID.Node && m.Cluster != plan.GetCluster()
	}
	for {
		changed := b.peers.Gossip.Changed()
		if !slices.ContainsFunc(plan.GetNodes(), missing) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
