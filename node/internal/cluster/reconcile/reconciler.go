package reconcile

import (
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/storage/disk"
)

// Reconciler makes this node's replicas match the layouts, and drains or removes the node.
type Reconciler struct {
	rt      *base.Runtime
	peers   *peer.Client
	dir     *datadir.Dir
	store   *disk.Store
	raft    *raft.Host
	cluster *topology.Cluster
	shards  *shard.Set
	routers *router.Set

	drains drainState

	// starting is held to start a replica and to leave a group, so that no replica starts in a group
	// that the node has left.
	starting syncx.Mutex
}

// Config is what a Reconciler works on.
type Config struct {
	Runtime *base.Runtime
	Peers   *peer.Client
	Dir     *datadir.Dir
	Store   *disk.Store
	Raft    *raft.Host
	Cluster *topology.Cluster
	Shards  *shard.Set
	Routers *router.Set
}

// New returns a reconciler. Call Resume, and then Run.
func New(c Config) *Reconciler {
	rc := &Reconciler{
		rt: c.Runtime, peers: c.Peers, dir: c.Dir, store: c.Store,
		raft: c.Raft, cluster: c.Cluster, shards: c.Shards, routers: c.Routers,
	}
	rc.starting.Init()
	rc.drains.mu.Init()
	return rc
}
