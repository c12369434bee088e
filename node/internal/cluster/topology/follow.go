package topology

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// FollowLayout watches the shard map until ctx ends, and saves the layouts in the data directory. A
// node that starts while no other node is running then still knows where the replicas are.
func (c *Cluster) FollowLayout(ctx context.Context) {
	for ctx.Err() == nil {
		for r := range c.store.Watch(ctx, layoutPrefix) {
			c.onLayoutRecord(r)
		}
		syncx.Sleep(ctx, base.MaxPause)
	}
}

// layoutPollInterval is how often a node polls a peer for the layout.
const layoutPollInterval = 5 * time.Second

// PollLayout polls the peers in turn for their layouts, until ctx ends.
//
// Watching the system shard is not enough, because that view can stay stale forever. This node may
// have an outdated idea of where the system shard's replicas are. Its own replica may also have
// been removed from the group during a partition, and have received nothing since.
//
// The nodes without replicas may be hundreds, and each poll would need a new connection. They are
// polled only after another peer has failed to answer.
func (c *Cluster) PollLayout(ctx context.Context) {
	nextReplica, nextOther := c.rotation(false), c.rotation(true)
	for ctx.Err() == nil {
		if !c.fetchLayout(ctx, nextReplica()) {
			c.fetchLayout(ctx, nextOther())
		}
		syncx.Sleep(ctx, layoutPollInterval)
	}
}

// rotation returns a function that names the live peers with the given role in turn, or returns "".
func (c *Cluster) rotation(noReplicas bool) func() string {
	last := c.rt.ID.Node
	return func() string {
		peers := c.peers.Gossip.Select(func(m membership.Member) bool {
			return m.NoReplicas == noReplicas && m.Cluster == c.Plan.GetCluster() && m.State == membership.Alive && m.ID != c.rt.ID.Node
		})
		if len(peers) == 0 {
			return ""
		}
		last = peers[max(slices.IndexFunc(peers, func(m membership.Member) bool { return m.ID > last }), 0)].ID
		return last
	}
}

func (c *Cluster) fetchLayout(ctx context.Context, node string) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, c.rt.Allow(time.Second))
	defer cancel()
	reply := &wire.ClusterReply{}
	if c.peers.CallUrgent(ctx, node, wire.MethodCluster, &wire.ClusterRequest{Header: c.peers.Header()}, reply) != nil {
		return false
	}
	// A node of another cluster now has the address.
	if reply.GetPlan().GetCluster() != c.Plan.GetCluster() {
		return false
	}
	c.LearnAll(reply.GetPlan().GetLayout())
	return true
}

func (c *Cluster) onLayoutRecord(r Record) {
	shard, set, err := parseLayout(r)
	s := c.Shard(shard)
	if err != nil || s == nil {
		c.rt.Log.Error("the shard map has a record that cannot be read", "key", r.Key, "err", err)
		return
	}
	c.Learn(s, set)
}

// ReadLayout reads the shard's current layout from the owner of the system shard.
func (c *Cluster) ReadLayout(ctx context.Context, s *Shard) (*wire.ReplicaSet, error) {
	r, err := c.store.Get(ctx, LayoutKey(s.ID))
	if errors.Is(err, base.ErrNotFound) {
		return s.current(c.Plan.GetSets()[s.ID]), nil
	}
	if err != nil {
		return nil, err
	}
	_, set, err := parseLayout(r)
	return s.current(set), err
}

// FollowRemovals tracks which nodes were removed from the cluster. It returns true when this node
// is one of them, and false when ctx ends.
func (c *Cluster) FollowRemovals(ctx context.Context) (removed bool) {
	for ctx.Err() == nil {
		for r := range c.store.Watch(ctx, RemovedPrefix) {
			id := strings.TrimPrefix(r.Key, RemovedPrefix)
			if id == c.rt.ID.Node {
				return true
			}
			c.removed.LoadOrStore(id, new(atomic.Int64))
		}
		syncx.Sleep(ctx, base.MaxPause)
	}
	return false
}
