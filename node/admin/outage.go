package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/codes"
)

const (
	// outagePatience is how long a page waits for one read during an outage. The health has already waited
	// out an ordinary failover, and an operator needs the page most at such a time.
	outagePatience = time.Second
	// outagePageTime limits all reads of a page during an outage.
	outagePageTime = 5 * outagePatience / 2
)

// An outage explains the verdict unavailable at the top of every page.
type outage struct {
	Effect string
	Next   string
	Down   string // a sentence about the nodes with replicas that are down; empty if there are none
	// Unexplained means that some stopped shard has a quorum of nodes that seem to be up. Gossip takes
	// seconds to notice a failure, and never notices some faults.
	Unexplained bool
}

// outageOf returns nil if all shards have owners, or if the node has no cluster.
func outageOf(h node.Health) *outage {
	stopped := ownerlessShards(h)
	if len(stopped) == 0 {
		return nil
	}
	o := &outage{Next: codes.GeneralStep(finding.ShardsOwnerless)}
	switch user := slices.DeleteFunc(slices.Clone(stopped), func(shard int) bool { return shard == 0 }); len(user) {
	case len(h.Shards) - 1:
		o.Effect = "All shards have stopped, so writes, locks and tasks fail or wait."
	case 0:
		o.Effect = "The system shard has stopped. The other shards still serve calls."
	default:
		o.Effect = fmt.Sprintf("Calls to %d of %d shards fail until those shards have an owner.", len(user), len(h.Shards)-1)
	}
	var down []string
	for _, m := range h.Members {
		if !m.Up && m.Replicas > 0 {
			down = append(down, m.Label())
		}
	}
	o.Down = describeDown(down)
	o.Unexplained = slices.ContainsFunc(stopped, func(shard int) bool { return seemsToHaveQuorum(h.Shards[shard]) })
	return o
}

// ownerlessShards includes the system shard.
func ownerlessShards(h node.Health) (shards []int) {
	for _, s := range h.Shards {
		if s.Owner == "" {
			shards = append(shards, s.Shard)
		}
	}
	return shards
}

func seemsToHaveQuorum(s node.ShardHealth) bool {
	voters, up := 0, 0
	for _, r := range s.Replicas {
		if r.Role != node.ReplicaVoter {
			continue
		}
		voters++
		if r.Up || r.Lagging {
			up++
		}
	}
	return 2*up > voters
}

func describeDown(names []string) string {
	if len(names) == 0 {
		return ""
	}
	if len(names) == 1 {
		return sentence(describeNodes(names) + " is down")
	}
	return sentence(describeNodes(names) + " are down")
}

// describeNodes names a few nodes, and counts many. There must be at least one.
func describeNodes(names []string) string {
	const named = 8
	last := len(names) - 1
	switch {
	case len(names) == 1:
		return "node " + names[0]
	case len(names) > named:
		return count(len(names), "node")
	default:
		return "nodes " + strings.Join(names[:last], ", ") + " and " + names[last]
	}
}

// expectOutage shortens the waits of a page if some shards have no owner. The caller must call done after
// the page's own reads.
func (c *call) expectOutage() (done func()) {
	h, _ := c.clusterHealth() // The page's reads report a closed node.
	c.stopped = ownerlessShards(h)
	if len(c.stopped) == 0 {
		return func() {}
	}
	request := c.r
	ctx, cancel := context.WithTimeout(c.ctx(), bridge.Allow(c.node, outagePageTime))
	c.r = request.WithContext(ctx)
	return func() {
		cancel()
		c.r = request
	}
}

// allow returns a timeout for the current conditions.
func (c *call) allow(d time.Duration) time.Duration {
	if len(c.stopped) > 0 {
		d = min(d, outagePatience)
	}
	return bridge.Allow(c.node, d)
}

// checkRunning returns an error for a shard that is known to have no owner.
func (c *call) checkRunning(s *node.Shard) error {
	if slices.Contains(c.stopped, s.ID()) {
		return fmt.Errorf("%w: shard %d has no owner", node.ErrNoQuorum, s.ID())
	}
	return nil
}
