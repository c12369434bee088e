package node

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// formatInUse is the newest cluster format version that node.json records. It never blocks.
func (n *Node) formatInUse() uint32 { return max(minFormat, n.home.savedFormat.Load()) }

// offeredFormat is the newest cluster format version that this process agrees to move to. Peers
// learn it through gossip, so to them a node with Config.MaxFormat looks like an older binary.
func (n *Node) offeredFormat() uint32 {
	if n.c.MaxFormat == 0 {
		return n.maxFormat()
	}
	return min(n.maxFormat(), max(n.c.MaxFormat, n.home.openedFormat))
}

// updateWireFormat sets the version in request headers to the newest that every node with a
// replica offers, including nodes whose replicas are leaving. Any of them may be called.
func (n *Node) updateWireFormat(cl *cluster) {
	format := n.commonFormat(cl)
	for _, g := range cl.groups {
		if format <= cl.plan.GetFormat() {
			break
		}
		for _, r := range g.present() {
			format = n.spoken(cl, format, []string{r.GetNode()})
		}
	}
	if format != 0 { // zero: gossip does not know some node yet
		cl.wireFormat.Store(format)
	}
}

// commonFormat returns the newest cluster format version that all nodes of the cluster support, or
// 0 if gossip has never heard of one of them. A node that is down still counts unless it was
// removed, because it may return with the same binary.
func (n *Node) commonFormat(cl *cluster) uint32 { return n.spoken(cl, n.offeredFormat(), cl.nodes()) }

// spoken returns the newest format version, up to v, that all the given nodes support. It returns 0
// if gossip does not know one of them.
func (n *Node) spoken(cl *cluster, v uint32, ids []string) uint32 {
	for _, id := range ids {
		if n.departed(cl, id) {
			continue
		}
		m, ok := n.net.gossip.Member(id)
		if !ok {
			return 0
		}
		v = min(v, m.MaxVersion)
	}
	return v
}

// errOutdated stops a rollout of an older binary before no node is left that can have replicas.
var errOutdated = errors.New("all nodes with replicas speak a newer cluster format, so this one gets none: run the newer binary, without a lower Config.MaxFormat")

// outdated reports whether this process started with an older binary than every node with replicas,
// and so gets no replicas. A process that was running before the others were upgraded can continue
// its work and is not outdated.
func (n *Node) outdated(cl *cluster) bool {
	if n.c.NoReplicas || cl.current.Load() {
		return false
	}
	newer := false
	for _, id := range cl.nodes() {
		if n.departed(cl, id) {
			continue
		}
		m, ok := n.net.gossip.Member(id)
		if id == n.ID() || ok && m.MaxVersion <= n.offeredFormat() {
			cl.current.Store(true)
			return false
		}
		newer = newer || ok
	}
	return newer
}

// raise upgrades a shard that this node owns to the newest format version that every node supports,
// with one fenced entry. From then on, older binaries refuse to open the shard. Nodes whose
// replicas are leaving must understand that entry too.
func (n *Node) raise(ctx context.Context, g *group) {
	o := g.owned()
	if o == nil {
		return
	}
	m := o.l.members.Load()
	if m == nil {
		return // The membership will be known shortly.
	}
	cl, now := n.cluster.Load(), o.l.machine.Load().Version()
	ids := slices.AppendSeq(slices.Collect(maps.Values(m.Voters)), maps.Values(m.Learners))
	for _, r := range g.present() {
		ids = append(ids, r.GetNode())
	}
	to := n.spoken(cl, n.commonFormat(cl), ids)
	if to <= now {
		return
	}
	if _, err := o.submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Raise{Raise: &fsmpb.Raise{Version: to}}}); err == nil {
		n.logAside(func() { n.log.Info("raised format version", "shard", g.id, "from", now, "to", to) })
	}
}

// raised records in the data directory that a local shard has reached a newer format version. Open
// then rejects an older binary with a clear error. Until the version is recorded, such a binary
// fails a moment later, when the shard's state rejects it.
func (n *Node) raised(version uint32) {
	n.life.tasks.spawn(func() { // Stops when the version is recorded.
		err := n.founding.store(func(h *home) bool {
			if h.id.Newest >= version {
				return false
			}
			h.id.Newest = version
			return true
		})
		if err != nil {
			n.fail(err)
		}
	})
}
