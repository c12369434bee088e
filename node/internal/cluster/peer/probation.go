package peer

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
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

// Recent reports whether another node's latest process may have started only minutes ago.
func (c *Client) Recent(id string) bool { return c.KnownUptime(id) < earlyPeriod }

// SawEarlyFailure reports whether a recent ephemeral node has failed or was restarted. The nodes that
// start after it may run the same faulty release.
func (c *Client) SawEarlyFailure() bool {
	return slices.ContainsFunc(c.ephemeralPeers(), func(m membership.Member) bool {
		hasFailed := m.State == membership.Failed || m.Incarnation > 1
		return hasFailed && c.Recent(m.ID)
	})
}

// KnowsOfEarlyFailure is SawEarlyFailure, including the failures before this node's start.
func (c *Client) KnowsOfEarlyFailure() bool {
	return c.reportedEarlyFailure.Load() || c.SawEarlyFailure()
}

// LearnEarlyFailures follows what the peers have seen, because gossip does not show a new node what
// failed before. ask reports whether any peer has seen an early failure, and whether all peers have
// answered. LearnEarlyFailures returns once this node's own view suffices.
func (c *Client) LearnEarlyFailures(ctx context.Context, ask func(context.Context) (seen, complete bool)) {
	defer c.reportedEarlyFailure.Store(false)
	for !c.rt.Config.NoReplicas && c.Age() < earlyPeriod {
		seen, complete := false, true
		if c.Gossip.Self().Ephemeral || len(c.ephemeralPeers()) > 0 {
			seen, complete = ask(ctx)
		}
		if seen || complete {
			c.reportedEarlyFailure.Store(seen)
		}
		// The peers need some time to notice a failure that came just before this node's start.
		if complete && !seen && c.Age() >= Probation {
			return
		}
		if !syncx.Sleep(ctx, Proven) {
			return
		}
	}
}

// ephemeralPeers returns the cluster's other ephemeral nodes that can have replicas.
func (c *Client) ephemeralPeers() []membership.Member {
	cluster := c.Cluster()
	return c.Gossip.Select(func(m membership.Member) bool {
		storesReplicas := m.Cluster == cluster && !m.NoReplicas
		return storesReplicas && m.Ephemeral && m.ID != c.rt.ID.Node
	})
}
