package router

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A pathLength is the number of nodes that may relay a request.
type pathLength int

const (
	direct pathLength = iota
	oneRelay
	twoRelays
	noPath
)

// An ownerSearch finds a replica through which this node reaches the owner. A call would find that replica
// too, but it tries one node at a time and spends an attempt's timeout on each silent node. With five voters
// that takes longer than a TTL. A search asks all replicas at once, in the background.
type ownerSearch struct {
	running     atomic.Bool
	beganAt     atomic.Int64               // time since boot
	found       atomic.Pointer[foundRelay] // by the last search that found a relay, or nil
	pausedUntil atomic.Int64               // time since boot; see backOff
	pause       time.Duration              // the last one; only the running search uses it
}

// maxSearchPause is the longest pause between searches while a shard has no owner.
const maxSearchPause = 8 * time.Second

// backOff pauses the searches that are not urgent, after a search has found no path.
func (s *ownerSearch) backOff(now, first time.Duration) {
	if now-time.Duration(s.pausedUntil.Load()) > maxSearchPause { // The last failure was in another outage.
		s.pause = 0
	}
	s.pause = syncx.Backoff(s.pause, first, maxSearchPause)
	s.pausedUntil.Store(int64(now + s.pause))
}

// A foundRelay is a node that has reached an owner.
type foundRelay struct{ node, owner string }

// A pathProbe is the outcome of asking for the owner along one path.
type pathProbe struct {
	node   string
	length pathLength
	reply  *wire.OwnerReply
}

// findOwner starts a search for paths up to the given length, unless a search is running or has just begun.
// A search on behalf of a peer must use oneRelay, so that searches cannot keep starting each other.
func (r *Router) findOwner(longest pathLength) {
	s, now, timing := &r.ownerSearch, r.rt.Clock.Fast(), r.rt.Timing()
	urgent := longest == oneRelay || r.releasing.Load() > 0 // Other nodes are waiting for this node.
	tooSoon := now-time.Duration(s.beganAt.Load()) < timing.SearchWave || !urgent && int64(now) < s.pausedUntil.Load()
	pointless := r.via.Load() != nil || r.Local.Serving() != nil || len(r.Local.Replicas()) < 2
	if tooSoon || pointless || r.ownerIsOnlySlow() {
		return
	}
	if !s.running.CompareAndSwap(false, true) {
		return
	}
	s.beganAt.Store(int64(now))
	// When an owner is slow, all nodes of a large cluster search at once. Each node therefore
	// searches for one shard at a time, and rests in between.
	sparing := timing.LargeCluster && !urgent
	r.rt.Tasks.Go(func() { // Stops after the search and the rest, or with the node.
		defer s.running.Store(false)
		if !sparing {
			r.searchOwner(longest)
		} else if r.set.searchingOwner.CompareAndSwap(false, true) {
			defer r.set.searchingOwner.Store(false)
			r.searchOwner(longest)
			syncx.Sleep(r.rt.Ctx, timing.SearchRest)
		}
	})
}

// ownerIsOnlySlow reports whether the cluster is large, and the likely owner still answers this node's
// renewals. No relay would be faster then, and the searches of all nodes would add to the owner's load.
func (r *Router) ownerIsOnlySlow() bool {
	t := r.rt.Timing()
	return t.LargeCluster && r.peers.Replied(r.Likely(), wire.MethodRenew, t.SessionTTL*2/5)
}

// searchOwner asks the likely owner, and then the other replicas in waves with ever longer paths. It
// directs calls to the shortest path that works.
func (r *Router) searchOwner(longest pathLength) {
	var asking sync.WaitGroup
	defer asking.Wait()
	wave, candidates := r.rt.Timing().SearchWave, r.Candidates()
	ctx, cancel := context.WithTimeout(r.rt.Ctx, max(r.rt.AttemptTimeout(), 6*wave))
	defer cancel()
	unasked, stopAsking := context.WithCancel(ctx)
	defer stopAsking()
	probes := make(chan pathProbe, 3*len(candidates))
	ask := func(node string, length pathLength, after time.Duration) {
		asking.Go(func() { // Stops when answered or when ctx ends.
			due := length <= longest && syncx.Sleep(unasked, after)
			if due && r.Likely() == candidates[0] && !r.ownerIsOnlySlow() {
				probes <- r.probePath(ctx, node, length)
			}
		})
	}
	ask(candidates[0], direct, 0)
	for _, node := range candidates[1:] {
		ask(node, oneRelay, wave)
		ask(node, twoRelays, 2*wave)
		ask(node, twoRelays, 4*wave) // The previous request has made the node search for its own relay.
	}
	for shortest := noPath; r.Likely() == candidates[0]; {
		select {
		case p := <-probes:
			served := p.reply.GetOutcome() == wire.Outcome_DONE
			switch {
			case served && p.length == direct:
				r.Served(p.node, false, "")
				return
			case served && p.length < shortest:
				shortest = p.length
				stopAsking()
				r.useRelay(p.node, p.reply.GetIdentity().GetNode())
			}
		case <-ctx.Done():
			if shortest == noPath {
				r.ownerSearch.backOff(r.rt.Clock.Fast(), wave)
			}
			return
		}
	}
}

func (r *Router) probePath(ctx context.Context, node string, length pathLength) pathProbe {
	q := &wire.OwnerRequest{
		Shard: uint32(r.Local.ID), Relay: length != direct, LastRelay: length == oneRelay,
		Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}},
	}
	return pathProbe{node, length, r.sendTo(ctx, node, q)}
}

// useRelay makes a node that has reached the owner the target of calls. The direct path is probed at the
// next call, because the owner may be new.
func (r *Router) useRelay(node, owner string) {
	r.Local.SetHint(owner)
	candidates := r.Candidates()
	if i := slices.Index(candidates, node); i > 0 {
		r.misses.Store(&misses{owner: candidates[0], count: i})
		r.relayed.Store(true)
		r.probeAt.Store(0)
		r.ownerSearch.found.Store(&foundRelay{node: node, owner: candidates[0]})
	}
}

// Relay returns the node that is known to relay this node's calls to the owner, or "".
func (r *Router) Relay() string {
	if via := r.Detour(); via != "" || !r.relayed.Load() {
		return via
	}
	if node, relay := r.target(); relay {
		return node
	}
	return ""
}
