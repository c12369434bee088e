package node

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// directAgain is how long to wait before probing an unresponsive likely owner directly, once
// another node has relayed a call. Until then the other nodes are tried in turn.
const directAgain = 2 * time.Second

// cluster is what a node knows about the cluster that it belongs to.
type cluster struct {
	plan    *wire.Plan               // as of when this process joined
	groups  []*group                 // indexed by shard; 0 is the system shard
	listed  atomic.Pointer[[]string] // sorted nodes that are assigned replicas
	changed change                   // fires when any shard's layout changes
	// removed holds the other nodes that are known to have been removed. It maps a UUID to an
	// *atomic.Int64 with the time since which the node has been gone, or 0 if it is not gone.
	removed sync.Map
	// current is set once a node with replicas has been seen whose binary is no newer than this
	// one. This node is then not outdated.
	current atomic.Bool

	wireFormat atomic.Uint32 // see updateWireFormat
}

// shards returns the number of user shards.
func (c *cluster) shards() int { return len(c.groups) - 1 }

// group is this node's view of one shard: where its replicas are, which node appears to own it, and
// the local replica, if any.
type group struct {
	n       *Node
	id      uint64
	set     atomic.Pointer[layout] // desired placement of the replicas
	moved   change                 // fires when the layout changes
	replica atomic.Pointer[local]  // the local replica, or nil
	hint    atomic.Pointer[string] // the node that last served or was named as owner
	detour
	asking
	sessions sessions // this node's sessions with the shard
	listener listener
	feed     feed
	pulse    pulse
	seen     atomic.Uint64 // seen is the highest revision of a change that a local watch has delivered.
	// full is set if a replica is on a nearly full disk that some shard needs for its quorum.
	full atomic.Bool
	// source is the node whose replica last answered a request for changes that could not be served
	// locally.
	source atomic.Pointer[string]
	called atomic.Int64 // running callbacks of Own and Forward
	shard  Shard        // the plain handle, without a view
}

// asking tracks the calls in flight: it counts those that may retry for a long time, and batches
// those that can share a request.
type asking struct {
	waiting atomic.Int64 // long polls and requests that wait for an owner
	giving  atomic.Int64 // release requests
	returns atomic.Int64 // background releases of grants and sessions
	batcher batcher
}

// detour is the state with which a node routes around an owner that it cannot reach directly.
type detour struct {
	misses atomic.Uint32 // failures since a call was last served directly
	// probeAt is the time since boot from which the likely owner is probed directly again.
	probeAt atomic.Int64
	relayed atomic.Bool // another node has relayed a call since the last failure
}

// newGroup returns the state of a shard that was bootstrapped with the replicas in set. If newer is
// not nil, it is the shard's latest known layout.
func newGroup(n *Node, id uint64, set, newer *wire.ReplicaSet) *group {
	g := &group{n: n, id: id}
	g.adopt(set)
	if newer != nil && len(newer.GetReplicas()) > 0 {
		g.adopt(newer)
	}
	g.shard = Shard{n: n, id: int(id)}
	g.sessions.init(g)
	g.listener.init(g)
	g.feed.init(g)
	g.pulse.init()
	return g
}

// here returns the local replica, or nil if there is none.
func (g *group) here() *local { return g.replica.Load() }

// byID maps the ID of each replica in set to its node.
func byID(set *wire.ReplicaSet) map[uint64]string {
	m := make(map[uint64]string, len(set.GetReplicas()))
	for _, r := range set.GetReplicas() {
		m[r.GetId()] = r.GetNode()
	}
	return m
}

// nodeOf returns the node that has or had the replica, or "" if the replica is unknown.
func (g *group) nodeOf(replica uint64) string { return g.set.Load().nodes[replica] }

// replicaOn returns the ID of the replica that is assigned to node, or 0 if there is none.
func (g *group) replicaOn(node string) uint64 {
	for _, r := range g.replicas() {
		if r.GetNode() == node {
			return r.GetId()
		}
	}
	return 0
}

// setHint records the node that may own the shard. The node need not be assigned a replica, because
// an owner that is leaving serves until its handover is complete.
func (g *group) setHint(node string) {
	if h := g.hint.Load(); h != nil && *h == node {
		return
	}
	if g.replicaOn(node) == 0 {
		if _, known := g.n.net.gossip.Member(node); !known {
			return
		}
	}
	g.hint.Store(new(node)) // Taking &node would allocate on every call.
}

// candidates returns the nodes to try for the shard, with the likely owner first. The remaining
// nodes can only relay a call, so the local node is never among them.
func (g *group) candidates() []string {
	c := make([]string, 0, len(g.replicas())+2)
	for node := range g.probable {
		if !slices.Contains(c, node) && (len(c) == 0 || node != g.n.ID()) {
			c = append(c, node)
		}
	}
	return c
}

// probable yields the nodes to try for the shard, with the likely owner first. A node may appear
// more than once.
func (g *group) probable(yield func(node string) bool) {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil && o.lease.Good(g.n.env.Clock.Fast()) && !yield(g.n.ID()) {
			return
		}
		leader, _ := g.n.disk.host.Leader(g.id)
		if node := g.nodeOf(leader); node != "" && !yield(node) {
			return
		}
	}
	if h := g.hint.Load(); h != nil && *h != "" && !yield(*h) {
		return
	}
	for _, r := range g.present() {
		if r.GetNode() != "" && !yield(r.GetNode()) {
			return
		}
	}
}

// likely returns the node that appears to own the shard.
func (g *group) likely() string {
	for node := range g.probable {
		return node
	}
	return ""
}

// target returns the node to try next: the likely owner or, after failures, another node that may
// relay the call. While the local node owns the shard it is always the target, however slow it is,
// because no other node can serve the shard.
func (g *group) target() (node string, relay bool) {
	if g.misses.Load() == 0 || g.serving() != nil {
		return g.likely(), false
	}
	now := int64(g.n.env.Clock.Fast())
	if at := g.probeAt.Load(); g.relayed.Load() && now >= at && g.probeAt.CompareAndSwap(at, now+int64(directAgain)) {
		// The goroutine stops when the reply arrives, the attempt times out or the node ends.
		g.n.life.tasks.spawn(g.probe)
	}
	c := g.candidates()
	i := int(g.misses.Load()) % len(c)
	return c[i], i > 0
}

// besides returns the node to try next, avoiding the given unresponsive nodes if there are others.
// The local node never counts as unresponsive, because it is only waiting for whatever its reply
// depends on.
func (g *group) besides(silent []string) (node string, relay bool) {
	node, relay = g.target()
	if node == g.n.ID() || !slices.Contains(silent, node) {
		return node, relay
	}
	for i, c := range g.candidates() {
		if !slices.Contains(silent, c) {
			return c, i > 0
		}
	}
	return node, relay
}

// missed records that node did not serve the shard, if node is the current target. A node that
// replied is reachable, and is usually a leader that does not own the shard yet. It may be probed
// again at once, so that calls are not relayed for longer than necessary.
func (g *group) missed(node string, answered bool) {
	if c := g.candidates(); len(c) > 0 && c[int(g.misses.Load())%len(c)] == node {
		g.misses.Add(1)
		g.relayed.Store(false)
		at := g.n.env.Clock.Fast()
		if !answered {
			at += directAgain
		}
		g.probeAt.Store(int64(at))
	}
}

// probe contacts the likely owner directly while calls keep using the working relay. If the calls
// themselves probed, each would lose an attempt timeout on an owner that has silently disappeared.
func (g *group) probe() {
	ctx, cancel := context.WithTimeout(g.n.life.ctx, g.n.attemptTime())
	defer cancel()
	node := g.likely()
	q := &wire.OwnerRequest{Shard: uint32(g.id), Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}}
	if g.askAt(ctx, node, q).GetOutcome() == wire.Outcome_DONE {
		g.served(node, false, "")
	}
}

// served records that node served a call, either itself or by relaying it. For a relayed call,
// owner is the node that it was relayed to, or "" if the reply does not say.
func (g *group) served(node string, relay bool, owner string) {
	if !relay {
		g.misses.Store(0)
		g.setHint(node)
		return
	}
	if owner != "" && (owner == node || owner != g.likely()) {
		g.setHint(owner)
		if g.likely() == owner {
			g.misses.Store(0)
			return
		}
	}
	g.relayed.Store(true)
}

// saw records that a local watch is delivering a change at revision r. A caller that sees the
// change and then reads must not get an older state.
func (g *group) saw(r Revision) {
	for was := g.seen.Load(); was < uint64(r); was = g.seen.Load() {
		if g.seen.CompareAndSwap(was, uint64(r)) {
			return
		}
	}
}

// owned returns this node's ownership of the shard, or nil if it has none with a valid lease.
func (g *group) owned() *ownership {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil && o.good() {
			return o
		}
	}
	return nil
}

// serving returns the local ownership that serves calls, or nil if there is none or the shard is
// being handed over. It checks the lease by the fast clock, which is enough: the log decides the
// outcome of a write, and a read is followed by a check of the strict clock.
func (g *group) serving() *ownership {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil && !o.leaving.Load() && o.lease.Good(g.n.env.Clock.Fast()) {
			return o
		}
	}
	return nil
}

// endHolds ends this node's ownership of the shard and its sessions with the shard.
func (g *group) endHolds(cause error) {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil {
			o.end(cause)
		}
	}
	g.sessions.endAll(cause)
}

// shardOf maps a key to one of n user shards. The mapping is the same on every node and must never
// change.
func shardOf(key string, n int) int {
	return int(xxhash.Sum64String(key)%uint64(n)) + 1
}
