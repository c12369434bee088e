package peer

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	// Probation is how long a node must be alive before it gets replicas that other nodes could keep.
	Probation = 30 * time.Second
	// maxProbation outlasts most doomed processes, such as those that fail their liveness probe.
	maxProbation = 2 * time.Minute
	// earlyPeriod is the time after a node's start in which its failure suggests a failing rollout.
	earlyPeriod = 5 * time.Minute
)

// LongProbation replaces Probation where the failure of two new nodes would destroy a shard.
func (c *Client) LongProbation() time.Duration {
	return max(Probation, min(maxProbation, c.rt.Config.ReplaceAfter/2))
}

// Recent reports whether this node first saw another node's current process only minutes ago.
func (c *Client) Recent(id string) bool { return c.Gossip.Age(id) < earlyPeriod }

// Uptime returns how long a node's process has run. Gossip knows only when this node first saw the
// process, which stands in if the node does not answer.
func (c *Client) Uptime(ctx context.Context, id string) time.Duration {
	if id == c.rt.ID.Node {
		return c.Age()
	}
	reply := &wire.ForwardKeyReply{} // Earlier releases state their uptime only in this reply.
	if c.Call(ctx, id, wire.MethodForwardKey, &wire.ForwardKeyRequest{Header: c.Header()}, reply) != nil {
		return c.Gossip.Age(id)
	}
	return time.Duration(reply.GetAge())
}

// SawEarlyFailure reports whether a recent ephemeral node has failed or was restarted. The nodes that
// start after it may run the same faulty release.
func (c *Client) SawEarlyFailure() bool {
	cluster := c.Cluster()
	failed := c.Gossip.Select(func(m membership.Member) bool {
		storesReplicas := m.Cluster == cluster && !m.NoReplicas && m.ID != c.rt.ID.Node
		hasFailed := m.State == membership.Failed || m.Incarnation > 1
		return storesReplicas && m.Ephemeral && hasFailed
	})
	return slices.ContainsFunc(failed, func(m membership.Member) bool { return c.Recent(m.ID) })
}
