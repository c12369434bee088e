package ratelimit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// sweepEvery is how long a full bucket may stay in memory.
const sweepEvery = 5 * time.Second

// Service is a node's part of all rate limiters. It is safe for concurrent use.
type Service struct {
	rt     *base.Runtime
	peers  *peer.Client
	joined <-chan struct{}
	shards []*shardState // the system shard is first, and has no buckets

	fallback localBuckets
	queues   waitQueues
	counters counters
	rates    firstRates
	sweeping atomic.Bool
	searches atomic.Int64 // in progress

	mu sync.Mutex // held while a route changes its lane
}

// shardState is what a node keeps for one shard, as its owner and as a caller.
type shardState struct {
	store store
	route route
	// refused has copies of the buckets that refused a call of this node. Other nodes can only take
	// more tokens, so the owner would refuse whatever a copy refuses.
	refused localBuckets
}

// New returns the service of a node that belongs to no cluster yet. The node closes joined after
// Connect, once the routers work.
func New(rt *base.Runtime, peers *peer.Client, joined <-chan struct{}) *Service {
	return &Service{rt: rt, peers: peers, joined: joined}
}

// Connect gives the service the cluster's shards. Call it once, before the node can own a shard
// or serve a request.
func (s *Service) Connect(routers *router.Set) {
	for _, r := range routers.Routers {
		s.shards = append(s.shards, &shardState{store: store{s: s, local: r.Local}, route: route{s: s, router: r}})
		if r.Local.ID != 0 {
			r.Local.SetVolatile(s)
		}
	}
}

// allShards returns nil until the node belongs to a cluster.
func (s *Service) allShards() []*shardState {
	select {
	case <-s.joined:
		return s.shards
	default:
		return nil
	}
}

// timeout is how long a shard may go without an answer before it counts as having no owner. An
// ordinary handover is much shorter, so it causes no error and no fallback.
func (s *Service) timeout() time.Duration {
	return max(s.rt.Timing().Election/2, s.rt.Allow(minTimeout))
}

// scheduleSweep must be called after a bucket is stored.
func (s *Service) scheduleSweep() {
	if s.sweeping.Load() || s.sweeping.Swap(true) {
		return
	}
	s.rt.Tasks.Go(func() { // Stops after one sweep, or with the node.
		if !syncx.Sleep(s.rt.Ctx, sweepEvery) {
			return
		}
		s.sweeping.Store(false)
		left := s.fallback.sweep(s.rt.Clock)
		for _, sh := range s.allShards() {
			left += sh.store.sweep() + sh.refused.sweep(s.rt.Clock)
		}
		if left > 0 {
			s.scheduleSweep()
		}
	})
}
