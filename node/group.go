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

// directAgain is how long after its silence the likeliest owner is asked directly again, once another node has passed a call on. Until then the others are tried in turn.
const directAgain = 2 * time.Second

// cluster is what a node knows of the cluster it belongs to.
type cluster struct {
	plan    *wire.Plan               // as it was when this process joined
	groups  []*group                 // by shard, the system shard first
	listed  atomic.Pointer[[]string] // see nodes
	changed change                   // some group has another layout
	removed sync.Map                 // by UUID, the other nodes that were removed, as far as this one has heard: an *atomic.Int64, since when each is gone, 0: it is not
	current atomic.Bool              // a node with replicas was seen whose binary is no newer than this one: see outdated

	wireFormat atomic.Uint32 // see updateWireFormat
}

// shards is the number of user shards.
func (c *cluster) shards() int { return len(c.groups) - 1 }

// group is one shard as this node sees it: where its replicas are, who seems to own it, the replica here if there is one.
type group struct {
	n       *Node
	id      uint64
	set     atomic.Pointer[layout] // where its replicas are to be
	moved   change                 // it has another layout
	replica atomic.Pointer[local]  // the one here, nil: none
	hint    atomic.Pointer[string] // the node that served last, or was named as the owner
	detour
	asking
	sessions sessions // of this node with this shard
	listener listener
	feed     feed
	pulse    pulse
	seen     atomic.Uint64          // the last revision that a watch here has told of a change at
	full     atomic.Bool            // a replica is on a disk that is nearly full, and that some shard needs for its majority
	source   atomic.Pointer[string] // the replica that answered last, of a node that has none
	called   atomic.Int64           // callbacks of Own and Forward that run here
	shard    Shard                  // the handle without a view
}

// asking is the calls under way: how many may have to ask for long, and those that go together.
type asking struct {
	waiting atomic.Int64 // for what takes its time
	giving  atomic.Int64 // to give something back
	returns atomic.Int64 // of grants and sessions, that go on in the background: see returning
	batcher batcher
}

// detour is how a node gets around an owner that it cannot reach.
type detour struct {
	misses  atomic.Uint32 // failures since one was served directly
	probeAt atomic.Int64  // since boot; from when on the likeliest owner is to be asked directly again
	relayed atomic.Bool   // another node has passed a call on since
}

// newGroup returns the shard's group: founded with the replicas of set, and laid out as newer since, if that is not nil.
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

// here is the replica on this node, nil if there is none.
func (g *group) here() *local { return g.replica.Load() }

// byID are the nodes of the set's replicas.
func byID(set *wire.ReplicaSet) map[uint64]string {
	m := make(map[uint64]string, len(set.GetReplicas()))
	for _, r := range set.GetReplicas() {
		m[r.GetId()] = r.GetNode()
	}
	return m
}

// nodeOf is the node that has or had the replica, "" if it was never heard of.
func (g *group) nodeOf(replica uint64) string { return g.set.Load().nodes[replica] }

// replicaOn is the replica that the node is to have, 0 if none.
func (g *group) replicaOn(node string) uint64 {
	for _, r := range g.replicas() {
		if r.GetNode() == node {
			return r.GetId()
		}
	}
	return 0
}

// setHint notes the node that may own the shard. It need not be one that is to have a replica: an owner that leaves serves until it is through.
func (g *group) setHint(node string) {
	if h := g.hint.Load(); h != nil && *h == node {
		return
	}
	if g.replicaOn(node) == 0 {
		if _, known := g.n.net.gossip.Member(node); !known {
			return
		}
	}
	g.hint.Store(new(node)) // &node would be allocated at each call
}

// candidates are the nodes to ask for the shard, the likeliest owner first. This one is not among those that may only pass a call on.
func (g *group) candidates() []string {
	c := make([]string, 0, len(g.replicas())+2)
	for node := range g.probable {
		if !slices.Contains(c, node) && (len(c) == 0 || node != g.n.ID()) {
			c = append(c, node)
		}
	}
	return c
}

// probable yields the nodes to ask for the shard, the likeliest owner first, some of them more than once.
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

// likely is the node that seems to own the shard.
func (g *group) likely() string {
	for node := range g.probable {
		return node
	}
	return ""
}

// target is the node to ask next: the likeliest owner, or after failures another that may pass the call on. While this one owns the shard nobody else can serve it, however
// long that takes.
func (g *group) target() (node string, relay bool) {
	if g.misses.Load() == 0 || g.serving() != nil {
		return g.likely(), false
	}
	now := int64(g.n.env.Clock.Fast())
	if at := g.probeAt.Load(); g.relayed.Load() && now >= at && g.probeAt.CompareAndSwap(at, now+int64(directAgain)) {
		g.n.life.tasks.spawn(g.probe) // stops when answered, or after an attempt's time, or with the node
	}
	c := g.candidates()
	i := int(g.misses.Load()) % len(c)
	return c[i], i > 0
}

// besides is target, but for nodes that are silent if there are others. This one is never taken for silent: it waits for what its answer waits for.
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

// missed notes that node did not serve the shard, if it is the one that was to be asked. One that answered can be reached, and mostly is a leader that does not own the shard yet: so
// no call need go by way of another for longer than that.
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

// probe asks the likeliest owner directly, while calls go the way that works: each would lose an attempt's time where that is gone without a word.
func (g *group) probe() {
	ctx, cancel := context.WithTimeout(g.n.life.ctx, g.n.attemptTime())
	defer cancel()
	node := g.likely()
	q := &wire.OwnerRequest{Shard: uint32(g.id), Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}}
	if g.askAt(ctx, node, q).GetOutcome() == wire.Outcome_DONE {
		g.served(node, false, "")
	}
}

// served notes that node served the shard, itself or by passing the call on to the owner, "" if it does not say to whom.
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

// saw notes that a watch here tells of a change at the revision. Whoever hears of it and then reads must not be answered from before.
func (g *group) saw(r Revision) {
	for was := g.seen.Load(); was < uint64(r); was = g.seen.Load() {
		if g.seen.CompareAndSwap(was, uint64(r)) {
			return
		}
	}
}

// owned is the ownership of this node, nil if it has none with a good lease.
func (g *group) owned() *ownership {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil && o.good() {
			return o
		}
	}
	return nil
}

// serving is the ownership of this node that answers calls, nil if it has none or the shard is being handed over. It is found by the fast clock: the log decides
// about a write, and after a read the strict one is looked at.
func (g *group) serving() *ownership {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil && !o.leaving.Load() && o.lease.Good(g.n.env.Clock.Fast()) {
			return o
		}
	}
	return nil
}

// endHolds ends the ownership and the sessions here.
func (g *group) endHolds(cause error) {
	if l := g.here(); l != nil {
		if o := l.own.Load(); o != nil {
			o.end(cause)
		}
	}
	g.sessions.endAll(cause)
}

// shardOf maps a key to one of n user shards, the same on every node for ever.
func shardOf(key string, n int) int {
	return int(xxhash.Sum64String(key)%uint64(n)) + 1
}
