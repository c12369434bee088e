package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// layout is the desired placement of a shard's replicas, as far as this node knows. It is
// immutable.
type layout struct {
	*wire.ReplicaSet
	// nodes maps every replica that this node has heard of to its node, including replicas that are
	// no longer wanted.
	nodes map[uint64]string
}

// system returns a handle for the system shard, which users cannot obtain.
func (n *Node) system() *Shard { return &Shard{n: n, system: true} }

// adopt installs set as the shard's layout if it is newer than the current one, and reports whether
// it was.
func (g *group) adopt(set *wire.ReplicaSet) bool {
	for {
		old := g.set.Load()
		next := &layout{ReplicaSet: set, nodes: map[uint64]string{}}
		if old != nil {
			if set.GetGeneration() <= old.GetGeneration() {
				return false
			}
			maps.Copy(next.nodes, old.nodes)
		}
		for _, r := range slices.Concat(set.GetReplicas(), set.GetLeaving()) {
			next.nodes[r.GetId()] = r.GetNode()
		}
		if g.set.CompareAndSwap(old, next) {
			return true
		}
	}
}

// replicas returns the wanted replicas, with the preferred owner first.
func (g *group) replicas() []*wire.Replica { return g.set.Load().GetReplicas() }

// present returns all replicas that may hold the shard's state: the wanted ones, followed by those
// that are leaving. A leaving replica owns the shard until the wanted ones have caught up. If the
// wanted ones are lost before that, only the leaving ones can name the owner.
func (g *group) present() []*wire.Replica { return presentIn(g.set.Load().ReplicaSet) }

func presentIn(set *wire.ReplicaSet) []*wire.Replica {
	return slices.Concat(set.GetReplicas(), set.GetLeaving())
}

// nodes returns all nodes that are assigned replicas, in sorted order.
func (c *cluster) nodes() []string { return *c.listed.Load() }

// list recomputes the nodes that are assigned replicas. It is called after new layouts were
// adopted.
func (c *cluster) list() {
	seen := map[string]bool{}
	for _, g := range c.groups {
		for _, r := range g.replicas() {
			seen[r.GetNode()] = true
		}
	}
	all := slices.Sorted(maps.Keys(seen))
	c.listed.Store(&all)
}

// followLayout watches the shard map until ctx ends, and saves the layouts in the data directory. A
// node that starts while no other node is running then still knows where the replicas are.
func (n *Node) followLayout(ctx context.Context) {
	for ctx.Err() == nil {
		for e, err := range n.system().Watch(ctx, layoutPrefix, &WatchOptions{Initial: true, Relist: true}) {
			if err != nil {
				break
			}
			if e.Type == EventPut {
				n.laidOut(e.Record)
			}
		}
		sleep(ctx, lastPause)
	}
}

// askLayout is how often a node polls a peer for the layout.
const askLayout = 5 * time.Second

// hearLayout polls the peers in turn for their layouts, until ctx ends.
//
// Watching the system shard is not enough, because that view can stay stale forever. This node may
// have an outdated idea of where the system shard's replicas are. Its own replica may also have
// been removed from the group during a partition, and have received nothing since.
func (n *Node) hearLayout(ctx context.Context) {
	last := n.ID()
	for ctx.Err() == nil {
		next := ""
		for _, m := range n.net.gossip.Members() {
			if m.Cluster == n.cluster.Load().plan.GetCluster() && m.State == membership.Alive && m.ID != n.ID() && (next == "" || next <= last && m.ID > last) {
				next = m.ID // Pick the first peer after the previous one, wrapping around.
			}
		}
		if next != "" {
			last = next
			n.askForLayout(ctx, next)
		}
		sleep(ctx, askLayout)
	}
}

func (n *Node) askForLayout(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	reply := &wire.ClusterReply{}
	if n.ask(ctx, node, wire.MethodCluster, &wire.ClusterRequest{Header: n.header()}, reply) != nil {
		return
	}
	// A node of another cluster now has the address.
	if reply.GetPlan().GetCluster() != n.cluster.Load().plan.GetCluster() {
		return
	}
	var newer []*group
	for s, set := range reply.GetPlan().GetLayout() {
		if g := n.group(s); g != nil && len(set.GetReplicas()) > 0 && g.adopt(set) {
			newer = append(newer, g)
		}
	}
	if len(newer) > 0 {
		n.relaid(newer...)
	}
}

func (n *Node) laidOut(r Record) {
	shard, set, err := parseLayout(r)
	g := n.group(shard)
	if err != nil || g == nil {
		n.logAside(func() { n.log.Error("the shard map has a record that cannot be read", "key", r.Key, "err", err) })
		return
	}
	n.learned(g, set)
}

// learned adopts a shard's layout if it is newer than the current one.
func (n *Node) learned(g *group, set *wire.ReplicaSet) {
	if g.adopt(set) {
		n.relaid(g)
	}
}

// relaid saves the layouts that were just adopted for the given shards, and notifies the goroutines
// that wait for them.
func (n *Node) relaid(moved ...*group) {
	n.cluster.Load().list()
	if err := n.keepLayout(); err != nil {
		n.fail(fmt.Errorf("store the cluster's plan: %w", err))
	}
	for _, g := range moved {
		g.moved.change()
	}
	n.cluster.Load().changed.change()
}

// keepLayout saves the layouts known to this node alongside the bootstrap plan.
func (n *Node) keepLayout() error {
	cl := n.cluster.Load()
	return n.founding.store(func(h *home) bool {
		layout := make([]*wire.ReplicaSet, len(cl.groups))
		for s, g := range cl.groups {
			layout[s] = g.set.Load().ReplicaSet
		}
		if slices.EqualFunc(h.plan.GetLayout(), layout, func(a, b *wire.ReplicaSet) bool { return a.GetGeneration() == b.GetGeneration() }) {
			return false // Another goroutine has saved them in the meantime.
		}
		plan := proto.Clone(h.plan).(*wire.Plan)
		plan.Layout = layout
		h.plan = plan
		return true
	})
}

// layoutNow reads the shard's current layout from the owner of the system shard.
func (g *group) layoutNow(ctx context.Context) (*wire.ReplicaSet, error) {
	r, err := g.n.system().Get(ctx, layoutKey(g.id))
	if errors.Is(err, ErrNotFound) {
		return g.n.cluster.Load().plan.GetSets()[g.id], nil
	}
	if err != nil {
		return nil, err
	}
	_, set, err := parseLayout(r)
	return set, err
}
