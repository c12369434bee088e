package departure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// AwaitFollowers waits until no owner reports a running voter that does not follow its log. If ctx
// ends first, the error names such a voter.
func (c *Coordinator) AwaitFollowers(ctx context.Context, routers *router.Set) error {
	for {
		// An attempt that ctx cuts short would find no owners, and so no complaint.
		err := c.checkFollowers(c.describe(c.rt.Ctx, routers.Routers))
		if err == nil || !syncx.Sleep(ctx, c.askTimeout()) {
			return err
		}
	}
}

func (c *Coordinator) checkFollowers(groups []group) error {
	for _, g := range groups {
		for _, node := range g.voters {
			if g.lags(node) && c.peers.Alive(node) {
				return fmt.Errorf("shard %d: the replica on node %s does not follow the log", g.shard, c.name(node))
			}
		}
	}
	return nil
}

func (c *Coordinator) name(node string) string { return cmp.Or(c.peers.Name(node), node) }

// CheckNewcomer returns nil if any one other node may stop for good now that this new node runs.
// Otherwise it returns the reason. It checks only the given shards.
func (c *Coordinator) CheckNewcomer(ctx context.Context, shards []*router.Router) error {
	// By this time the planner has begun to give the node replicas, which the node must be able to take.
	if least := peer.Probation + peer.Proven; c.peers.Age() < least {
		return tooYoung(least, "the node is new")
	}
	if c.peers.Gossip.Self().Low {
		return errors.New("the node's disk has no room for replicas")
	}
	others := c.survey(ctx)
	if least := c.peers.LongProbation() + peer.Proven; others.sawEarlyFailure() && c.peers.Age() < least {
		return tooYoung(least, "another new node has failed")
	}
	wanted, votes := false, false
	for _, g := range c.describe(ctx, shards) {
		if err := c.checkSpare(g, others); err != nil {
			return fmt.Errorf("shard %d: %w", g.shard, err)
		}
		wanted = wanted || slices.Contains(g.wanted, c.rt.ID.Node)
		votes = votes || slices.Contains(g.voters, c.rt.ID.Node)
	}
	if wanted && !votes {
		return errors.New("none of the node's replicas has caught up yet")
	}
	return nil
}

// AskEarlyFailure reports whether another node has seen an early failure, and whether all have answered.
func (c *Coordinator) AskEarlyFailure(ctx context.Context) (seen, complete bool) {
	others := c.survey(ctx)
	return others.sawEarlyFailure(), len(others) > 0 && len(others.answering()) == len(others)
}

func tooYoung(least time.Duration, why string) error {
	return fmt.Errorf("%s, so this node must run for %v before another may stop", why, least)
}

// checkSpare returns nil if a shard has all of its voters, on nodes that stay. A move for balance may
// be in progress.
func (c *Coordinator) checkSpare(g group, others survey) error {
	if g.owner == nil {
		return errors.New("no owner answers")
	}
	if len(g.voters) < len(g.wanted) {
		return errors.New("a missing replica has not caught up")
	}
	for _, node := range g.nodes() {
		switch p := others[node]; {
		case node != c.rt.ID.Node && (!p.answered || p.Phase != Staying):
			return fmt.Errorf("node %s is down or stopping, and its replica has not been replaced yet", c.name(node))
		case g.lags(node):
			return fmt.Errorf("the replica on node %s has not caught up", c.name(node))
		}
	}
	return nil
}
