package node

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/feed"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/client/session"
	"github.com/oarlock/oarlock/node/internal/cluster/balance"
	"github.com/oarlock/oarlock/node/internal/cluster/planner"
	"github.com/oarlock/oarlock/node/internal/cluster/reconcile"
	"github.com/oarlock/oarlock/node/internal/cluster/recovery"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/cluster/upgrade"
	"github.com/oarlock/oarlock/node/internal/cluster/verify"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/storage/backup"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// cluster has the parts of a node that exist once it belongs to a cluster.
type cluster struct {
	*topology.Cluster
	shards     *shard.Set
	routers    *router.Set
	backups    *backup.Server
	renewer    *session.Renewer
	upgrade    *upgrade.Service
	verify     *verify.Service
	balancer   *balance.Balancer
	reconciler *reconcile.Reconciler
	recovery   *recovery.Service
	planner    atomic.Pointer[planner.Planner] // of the latest ownership of the system shard, or nil
	parts      []*shardParts                   // by shard, the system shard first
}

// shardParts are the parts of a node that serve one shard.
type shardParts struct {
	local    *shard.Local
	router   *router.Router
	sessions *session.Manager
	feed     *feed.Feed
	handle   Shard // without a view
}

// newCluster creates and connects the parts for the plan's cluster, but for the reconciler, which
// needs the Raft host. Nothing runs yet.
func (n *Node) newCluster(plan *wire.Plan) *cluster {
	shardMap := systemStore{n}
	cl := &cluster{Cluster: topology.New(n.rt, n.peers, n.dir, shardMap, plan)}
	cl.shards = shard.NewSet(shard.Config{
		Runtime: n.rt, Peers: n.peers, Dir: n.dir, Store: n.store, Cluster: cl.Cluster,
		Workers: n.workers, Fitness: n.net.fitness, Moves: n.moves,
		Doubt: func(id uint64) shard.Doubt { return cl.verify.Doubt(id) },
		Duties: func(o *shard.Ownership) []shard.Duty {
			duties := []shard.Duty{cl.reconciler.Members(o)}
			if o.Local().ID == 0 {
				p := planner.New(n.rt, n.peers, cl.Cluster, shardMap, cl.routers, o)
				cl.planner.Store(p)
				duties = append(duties, p)
			}
			return duties
		},
	})
	cl.routers = router.NewSet(n.rt, n.peers, cl.shards)
	n.rateLimits.Connect(cl.routers)
	cl.upgrade = &upgrade.Service{
		Runtime: n.rt, Peers: n.peers, Dir: n.dir, Cluster: cl.Cluster, Store: shardMap, System: cl.routers.Routers[0], Ask: n.Ask,
	}
	cl.verify = n.newVerifier(cl)
	cl.backups = backup.NewServer(n.rt, n.store)
	cl.renewer = session.NewRenewer(n.rt, cl.routers)
	cl.balancer = balance.New(n.rt, n.peers, cl.shards, n.workers, n.net.fitness)
	for id, r := range cl.routers.Routers {
		g := &shardParts{
			local:    r.Local,
			router:   r,
			sessions: session.NewManager(n.rt, n.peers, r, cl.renewer, &n.callbacks),
			feed:     feed.New(n.rt, n.peers, r),
			handle:   Shard{n: n, id: id},
		}
		g.local.SetFeed(g.feed)
		cl.parts = append(cl.parts, g)
	}
	return cl
}

// shardParts returns the state of the given shard. It returns nil if the node belongs to no cluster
// yet or there is no such shard.
func (n *Node) shardParts(id int) *shardParts {
	cl := n.cluster.Load()
	if cl == nil || id < 0 || id >= len(cl.parts) {
		return nil
	}
	return cl.parts[id]
}

// waitCluster waits until the node belongs to a cluster.
func (n *Node) waitCluster(ctx context.Context) (*cluster, error) {
	select {
	case <-n.bootstrapped:
		return n.cluster.Load(), nil
	default:
	}
	select {
	case <-n.bootstrapped:
		return n.cluster.Load(), nil
	case <-ctx.Done():
		return nil, n.withProblems(base.ContextError(ctx, "wait for a cluster", false))
	}
}

// routersExcept returns the routers of all shards but the given shards.
func (cl *cluster) routersExcept(shards []int) []*router.Router {
	return slices.DeleteFunc(slices.Clone(cl.routers.Routers), func(r *router.Router) bool { return slices.Contains(shards, int(r.Local.ID)) })
}
