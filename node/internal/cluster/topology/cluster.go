package topology

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Cluster is what a node knows about the cluster that it belongs to.
type Cluster struct {
	Plan    *wire.Plan               // as of when this process joined
	Shards  []*Shard                 // indexed by shard; 0 is the system shard
	nodes   atomic.Pointer[[]string] // sorted nodes that are assigned replicas
	Changed syncx.Notifier           // fires when any shard's layout changes
	// removed holds the other nodes that are known to have been removed. It maps a UUID to an
	// *atomic.Int64 with the time since which the node has been gone, or 0 if it is not gone.
	removed sync.Map
	// binaryCurrent is set once a node with replicas has been seen whose binary is no newer than
	// this one. This node is then not outdated.
	binaryCurrent atomic.Bool

	rt    *base.Runtime
	peers *peer.Client
	dir   *datadir.Dir
	store Store

	loggedForeign  string          // used by WarnForeign only
	foreignChanged <-chan struct{} // likewise
}

// UserShards returns the number of user shards.
func (c *Cluster) UserShards() int { return len(c.Shards) - 1 }

// ShardOf maps a key to one of n user shards. The mapping is the same on every node and must never
// change.
func ShardOf(key string, n int) int {
	return int(xxhash.Sum64String(key)%uint64(n)) + 1
}

// Nodes returns all nodes that are assigned replicas, in sorted order.
func (c *Cluster) Nodes() []string { return *c.nodes.Load() }

// listNodes recomputes the nodes that are assigned replicas. It is called after new layouts were
// adopted.
func (c *Cluster) listNodes() {
	seen := map[string]bool{}
	for _, s := range c.Shards {
		for _, r := range s.Replicas() {
			seen[r.GetNode()] = true
		}
	}
	all := slices.Sorted(maps.Keys(seen))
	c.nodes.Store(&all)
}

// Learn adopts a shard's layout if it is newer than the current one.
func (c *Cluster) Learn(s *Shard, set *wire.ReplicaSet) {
	if s.adoptLayout(set) {
		c.layoutsChanged(s)
	}
}

// layoutsChanged saves the layouts that were just adopted for the given shards, and notifies the
// goroutines that wait for them.
func (c *Cluster) layoutsChanged(moved ...*Shard) {
	c.listNodes()
	if err := c.SaveLayout(); err != nil {
		c.rt.Fail(fmt.Errorf("store the cluster's plan: %w", err))
	}
	for _, s := range moved {
		s.Moved.Notify()
	}
	c.Changed.Notify()
}

// SaveLayout saves the layouts known to this node alongside the bootstrap plan.
func (c *Cluster) SaveLayout() error {
	return c.dir.Update(func(st *datadir.State) bool {
		layout := c.Layouts()
		if slices.EqualFunc(st.Plan.GetLayout(), layout, func(a, b *wire.ReplicaSet) bool { return !supersedes(b, a) }) {
			return false // Another goroutine has saved them in the meantime.
		}
		plan := proto.Clone(st.Plan).(*wire.Plan)
		plan.Layout = layout
		st.Plan = plan
		st.AdoptRecoveries()
		return true
	})
}

// Foreign describes the live nodes of other clusters that gossip sees. They appear when some node's
// Config.Join has addresses of two clusters. Nodes of different clusters exchange nothing but
// gossip.
func (c *Cluster) Foreign() []string {
	var out []string
	foreign := func(m membership.Member) bool {
		return m.Cluster != "" && m.Cluster != c.Plan.GetCluster() && m.State == membership.Alive
	}
	for _, m := range c.peers.Gossip.Select(foreign) {
		out = append(out, m.Name+" at "+m.Addr+" of cluster "+m.Cluster)
	}
	return out
}

// New returns the topology that a stored plan describes.
func New(rt *base.Runtime, peers *peer.Client, dir *datadir.Dir, store Store, plan *wire.Plan) *Cluster {
	c := &Cluster{Plan: plan, rt: rt, peers: peers, dir: dir, store: store}
	for id, initial := range plan.GetSets() {
		s := &Shard{ID: uint64(id), self: rt.ID.Node}
		s.adoptLayout(initial)
		if newer := plan.GetLayout(); id < len(newer) && len(newer[id].GetReplicas()) > 0 {
			s.adoptLayout(newer[id])
		}
		c.Shards = append(c.Shards, s)
	}
	c.listNodes()
	return c
}

// Shard returns the shard with that number, or nil.
func (c *Cluster) Shard(id int) *Shard {
	if id < 0 || id >= len(c.Shards) {
		return nil
	}
	return c.Shards[id]
}

// WarnForeign logs the nodes of other clusters, once for each set of them. It is not safe for
// concurrent use.
func (c *Cluster) WarnForeign() {
	changed := c.peers.Gossip.Changed()
	if changed == c.foreignChanged {
		return
	}
	c.foreignChanged = changed
	foreign := c.Foreign()
	seen := strings.Join(foreign, ", ")
	if seen != c.loggedForeign && seen != "" {
		c.rt.Log.Error("gossip sees nodes of another cluster: check Config.Join", "peers", foreign, "err", base.ErrForeignCluster)
	}
	c.loggedForeign = seen
}
