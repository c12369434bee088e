package topology

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// WasRemoved reports whether another node is known to have been removed from the cluster.
func (c *Cluster) WasRemoved(id string) bool {
	_, removed := c.removed.Load(id)
	return removed || c.peers.Expelled(id)
}

// departed reports whether a node was removed and has been down for Config.ReplaceAfter, and so
// will never return. A removed node that still runs may be needed until its replicas have moved,
// and it may be partitioned for a while.
func (c *Cluster) departed(id string) bool {
	if c.peers.Expelled(id) {
		return true
	}
	x, removed := c.removed.Load(id)
	if !removed {
		return false
	}
	since, now := x.(*atomic.Int64), int64(c.rt.Clock.Now())
	m, known := c.peers.Gossip.Member(id)
	// A young process may simply not have heard of the node yet.
	up := known && peer.Up(m)
	mayBeUp := !known && c.peers.Age() < peer.Proven
	if up || mayBeUp {
		since.Store(0)
		return false
	}
	since.CompareAndSwap(0, now)
	return time.Duration(now-since.Load()) >= c.rt.Config.ReplaceAfter
}

// Hosts returns the nodes that have replicas, including leaving replicas, and the given nodes. The
// result is sorted, and omits nodes that will never return.
func (c *Cluster) Hosts(others ...string) []string {
	ids := slices.Clone(others)
	for _, s := range c.Shards {
		for _, r := range s.Present() {
			ids = append(ids, r.GetNode())
		}
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), c.departed)
}

// FinishedFormat returns the newest format whose wait is over, as far as that matters to this binary. A
// member of the cluster gossips only such formats, so one member's word is enough.
func (c *Cluster) FinishedFormat() uint32 {
	format := c.dir.FinishedFormat()
	if format >= c.rt.MaxFormat() {
		return format
	}
	c.peers.Gossip.Select(func(m membership.Member) bool {
		if m.Cluster == c.Plan.GetCluster() {
			format = max(format, m.MaxVersion)
		}
		return false // No copy is needed.
	})
	return format
}

// GossipFormat returns the format that this node should gossip as its newest.
func (c *Cluster) GossipFormat() uint32 { return min(c.dir.OfferedFormat(c.rt), c.FinishedFormat()) }

// UpdateWireFormat sets the version in request headers to the newest that every node with a
// replica offers, including nodes whose replicas are leaving. Any of them may be called.
func (c *Cluster) UpdateWireFormat() {
	format := c.CommonFormat()
	for _, s := range c.Shards {
		if format <= c.Plan.GetFormat() {
			break
		}
		for _, r := range s.Present() {
			format = c.SupportedFormat(format, []string{r.GetNode()})
		}
	}
	if format != 0 { // zero: gossip does not know some node yet
		c.peers.SetCluster(c.Plan.GetCluster(), max(format, c.Plan.GetFormat()))
	}
}

// CommonFormat returns the newest cluster format version that all nodes of the cluster support, or
// 0 if gossip has never heard of one of them. A node that is down still counts unless it was
// removed, because it may return with the same binary.
func (c *Cluster) CommonFormat() uint32 {
	return c.SupportedFormat(c.GossipFormat(), c.Nodes())
}

// SupportedFormat returns the newest format version, up to v, that all the given nodes support. It
// returns 0 if gossip does not know one of them.
func (c *Cluster) SupportedFormat(v uint32, ids []string) uint32 {
	for _, id := range ids {
		if c.departed(id) {
			continue
		}
		m, ok := c.peers.Gossip.Member(id)
		if !ok {
			return 0
		}
		v = min(v, m.MaxVersion)
	}
	return v
}

// ErrOutdated stops a rollout of an older binary before no node is left that can have replicas.
var ErrOutdated = errors.New("all nodes with replicas speak a newer cluster format, so this one gets none: run the newer binary, without a lower Config.MaxFormat")

// Outdated reports whether this process started with an older binary than every node with replicas,
// and so gets no replicas. A process that was running before the others were upgraded can continue
// its work and is not outdated.
func (c *Cluster) Outdated() bool {
	if c.rt.Config.NoReplicas || c.binaryCurrent.Load() {
		return false
	}
	newer := false
	for _, id := range c.Nodes() {
		if c.departed(id) {
			continue
		}
		m, ok := c.peers.Gossip.Member(id)
		if id == c.rt.ID.Node || ok && m.MaxVersion <= c.dir.OfferedFormat(c.rt) {
			c.binaryCurrent.Store(true)
			return false
		}
		newer = newer || ok
	}
	return newer
}
