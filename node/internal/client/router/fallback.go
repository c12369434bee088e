package router

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// relaysPerWave is the number of nodes without a replica that a search asks at a time. When the
// replicas are slow or down, all nodes search at once. This limit and those of timing.Traffic keep
// hundreds of nodes from connecting to each other, which would overload them for good.
const relaysPerWave = 4

// A fallbackRoute lets a node reach a shard although it reaches none of its replicas. Calls never
// search for such a route themselves, because that would slow down every ordinary failover. At most
// one search runs at a time, in the background.
type fallbackRoute struct {
	via        atomic.Pointer[string] // a node without a replica that reaches the owner, or nil
	searching  atomic.Bool
	searchedAt atomic.Int64 // when the last search began, as time since boot
}

// Detour returns the node through which this node reaches the shard while it reaches none of the
// replicas, or "".
func (r *Router) Detour() string {
	via := r.via.Load()
	if via == nil {
		return ""
	}
	r.searchAfter(directProbeDelay)
	return *via
}

// Unanswered reports that a node did not answer a request for this shard. It does not block.
func (r *Router) Unanswered() {
	r.searchAfter(r.rt.Timing().Election / 5)
	r.findOwner(twoRelays)
}

// searchAfter starts a search, unless one is running or began less than gap ago.
func (r *Router) searchAfter(gap time.Duration) {
	now := int64(r.rt.Clock.Fast())
	if now-r.searchedAt.Load() < int64(gap) || !r.searching.CompareAndSwap(false, true) {
		return
	}
	r.searchedAt.Store(now)
	r.rt.Tasks.Go(func() { // Stops after an attempt timeout and the rest.
		defer r.searching.Store(false)
		if t := r.rt.Timing(); t.LargeCluster && r.via.Load() == nil {
			r.searchSparingly(t.SearchRest)
		} else {
			r.searchRoute()
		}
	})
}

// searchSparingly is the search of a large cluster. The shards of a node search one at a time, with a
// rest after each search, until one of them finds that it needs a relay.
func (r *Router) searchSparingly(rest time.Duration) {
	switch {
	case r.renewsAtReplica():
	case r.set.anyRelay() != "":
		r.searchRoute()
	case r.set.searching.CompareAndSwap(false, true):
		defer r.set.searching.Store(false)
		r.searchRoute()
		if r.via.Load() == nil {
			syncx.Sleep(r.rt.Ctx, rest)
		}
	}
}

// renewsAtReplica reports whether a replica has answered so recently that the sessions can wait.
func (r *Router) renewsAtReplica() bool {
	recent := min(r.rt.Timing().RenewSilence, r.rt.Timing().SessionTTL*2/5)
	return slices.ContainsFunc(r.Local.Present(), func(x *wire.Replica) bool { return r.peers.Replied(x.GetNode(), wire.MethodRenew, recent) })
}

// searchRoute drops the fallback route if any replica answers. While none does, it asks the other
// nodes in waves to relay a request, and routes through the first node that reaches the owner.
func (r *Router) searchRoute() {
	replicas := slices.DeleteFunc(r.Local.Present(), func(x *wire.Replica) bool { return x.GetNode() == r.rt.ID.Node })
	relays := r.possibleRelays(replicas)
	if len(replicas) == 0 || len(relays) == 0 {
		r.via.Store(nil)
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(r.rt.Ctx, r.rt.AttemptTimeout())
	defer cancel()
	found := make(chan string, 1) // the first node that succeeds, or "" for a replica
	ask := func(node string, relay bool) {
		wg.Go(func() { // Stops when answered or when ctx ends.
			q := &wire.OwnerRequest{Header: r.peers.Header(), Shard: uint32(r.Local.ID), Relay: relay, LastRelay: relay, Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}}
			reply := &wire.OwnerReply{}
			if r.peers.CallBriefly(ctx, node, wire.MethodOwner, q, reply) != nil || relay && reply.GetOutcome() != wire.Outcome_DONE {
				return
			}
			if !relay {
				node = ""
			}
			select {
			case found <- node:
			default:
			}
		})
	}
	for _, x := range replicas {
		ask(x.GetNode(), false)
	}
	waves := time.NewTicker(r.rt.Timing().SearchWave)
	defer waves.Stop()
	for asked := 0; ; {
		select {
		case node := <-found:
			r.setFallback(node)
			return
		case <-waves.C:
			for range min(relaysPerWave, len(relays)) {
				if asked < r.rt.Timing().MaxRelays {
					ask(relays[asked%len(relays)], true)
					asked++
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// setFallback routes calls through node. With "", it drops the fallback route.
func (r *Router) setFallback(node string) {
	switch {
	case node != "":
		if r.via.Swap(&node) == nil {
			r.rt.Log.Warn("no replica is reachable, relaying calls", "shard", r.Local.ID, "peer", r.peers.Name(node))
		}
	case r.via.Swap(nil) != nil:
		r.misses.Store(nil)
		r.rt.Log.Info("a replica is reachable again", "shard", r.Local.ID)
	}
}

// possibleRelays returns the other live nodes of the cluster that have none of the replicas, in random
// order. A node that already relays for some shard comes first.
func (r *Router) possibleRelays(replicas []*wire.Replica) (nodes []string) {
	r.peers.Gossip.Select(func(m membership.Member) bool {
		hasReplica := slices.ContainsFunc(replicas, func(x *wire.Replica) bool { return x.GetNode() == m.ID })
		if r.peers.CanRelay(m) && !hasReplica {
			nodes = append(nodes, m.ID)
		}
		return false // Only the ID is needed.
	})
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	if i := slices.Index(nodes, r.set.anyRelay()); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	return nodes
}

// anyRelay returns the node through which some shard is reached, or "".
func (s *Set) anyRelay() string {
	for _, r := range s.Routers {
		if via := r.via.Load(); via != nil {
			return *via
		}
	}
	return ""
}
