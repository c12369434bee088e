package peer

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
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
func (c *Client) Recent(id string) bool { return c.knownUptime(id) < earlyPeriod }

// SawEarlyFailure reports whether a recent ephemeral node has failed or was restarted. The nodes that
// start after it may run the same faulty release.
func (c *Client) SawEarlyFailure() bool {
	return slices.ContainsFunc(c.ephemeralPeers(), func(m membership.Member) bool {
		hasFailed := m.State == membership.Failed || m.Incarnation > 1
		return hasFailed && c.Recent(m.ID)
	})
}

// ephemeralPeers returns the cluster's other ephemeral nodes that can have replicas.
func (c *Client) ephemeralPeers() []membership.Member {
	cluster := c.Cluster()
	return c.Gossip.Select(func(m membership.Member) bool {
		storesReplicas := m.Cluster == cluster && !m.NoReplicas
		return storesReplicas && m.Ephemeral && m.ID != c.rt.ID.Node
	})
}
