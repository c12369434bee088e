package departure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// CheckNewcomer returns nil if any one other node may stop for good now that this new node runs.
// Otherwise it returns the reason.
func (c *Coordinator) CheckNewcomer(ctx context.Context, routers *router.Set) error {
	// By this time the planner has begun to give the node replicas, which the node must be able to take.
	if least := peer.Probation + peer.Proven; c.peers.Age() < least {
		return tooYoung(least, "the node is new")
	}
	if c.peers.Gossip.Self().Low {
		return errors.New("the node's disk has no room for replicas")
	}
	others := c.survey(ctx)
	for _, p := range others {
		if least := c.peers.LongProbation() + peer.Proven; p.EarlyFailure && c.peers.Age() < least {
			return tooYoung(least, "another new node has failed")
		}
	}
	for _, g := range c.describe(ctx, routers.Routers) {
		if err := c.checkSpare(g, others); err != nil {
			return fmt.Errorf("shard %d: %w", g.shard, err)
		}
	}
	return nil
}

func tooYoung(least time.Duration, why string) error {
	return fmt.Errorf("%s, so this node must run for %v before another may stop", why, least)
}

// checkSpare returns nil if all replicas of a shard are in place on nodes that stay.
func (c *Coordinator) checkSpare(g group, others survey) error {
	if g.owner == nil {
		return errors.New("no owner answers")
	}
	for _, node := range g.nodes() {
		switch p := others[node]; {
		case node != c.rt.ID.Node && (!p.answered || p.Phase != Staying):
			return fmt.Errorf("node %s is down or stopping, and its replica has not been replaced yet", node)
		case g.lags(node) || !slices.Contains(g.voters, node):
			return fmt.Errorf("the replica on node %s has not caught up", node)
		}
	}
	return nil
}
