package forward

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/retry"
)

// Limits on the requests that wait for one destination, and for all. docs/limits.md lists them.
const (
	maxWaitingEach = 4096
	maxWaiting     = 16384
)

// A destination stands for keys that have the same owner. Their requests share a probe.
type destination struct {
	handler string // the handler's ID if it has its own Route
	group   uint64 // Route.Group
}

// A search is one request's way to the owner. It proceeds in rounds, and waits for its turn between
// them. A round ends when the next node to try has already been tried in that round.
type search struct {
	cluster string
	route   *keyRoute
	place   retry.Request[destination]
	timeout time.Duration // of an attempt
	pause   time.Duration
	round   int
	tries   int
	visits  map[string]visit // by node
}

// A visit is what a search has learned about one node.
type visit struct {
	round      int // of the last attempt
	err        error
	correction correction
	timedOut   bool
}

// deliver runs a client's request here or on another node. It looks for the owner until ctx ends.
func (f *Handler) deliver(ctx context.Context, w http.ResponseWriter, r *http.Request, cl Cluster, route *keyRoute) {
	hasInternalHeader := r.Header[shardHeader] != nil || r.Header[originHeader] != nil || r.Header[ticketHeader] != nil || r.Header[forwardedHeader] != nil
	if hasInternalHeader {
		r = withoutInternalHeaders(r)
	}
	to := destination{group: uint64(route.Group(route.key))}
	if f.cfg.AnyNode {
		to.handler = f.id
	}
	s := &search{cluster: cl.ID, route: route, place: f.retries.Begin(to), timeout: f.rt.AttemptTimeout(), round: 1}
	defer s.place.End()
	for node := ""; ; {
		moved := route.Changed()
		if o, _ := route.Enter(route.key); o != nil {
			s.place.Accepted()
			f.serve(w, r, o)
			return
		}
		if s.tries == 0 {
			node, s.visits = route.Likely(route.key), map[string]visit{}
		}
		result := f.forward(ctx, w, r, s, node)
		if result.answered {
			if result.err == nil {
				route.Served(route.key, node)
			}
			return
		}
		err := result.err
		if !errors.Is(err, base.ErrOverloaded) && !errors.Is(err, errPortClosed) {
			s.record(ctx, node, result)
			node, err = s.next(ctx, result.hint, moved)
		}
		if err != nil {
			f.logFailure(s, err)
			respondUnavailable(w)
			return
		}
	}
}

// record notes an attempt that did not run the request.
func (s *search) record(ctx context.Context, node string, result forwardResult) {
	v := s.visits[node]
	v.round, v.correction = s.round, result.correction
	// Keep the node's earlier error if ctx has ended, because the new error may only reflect that.
	if ctx.Err() == nil || v.err == nil {
		v.err = result.err
	}
	if result.timedOut {
		if v.timedOut { // The middleware on that node may be slow.
			s.timeout *= 2
		}
		v.timedOut = true
	}
	s.visits[node] = v
	s.tries++
}

// next returns the node for the next attempt. Before a new round, it waits for the request's turn.
func (s *search) next(ctx context.Context, hint string, moved <-chan struct{}) (string, error) {
	candidates := s.route.Candidates(s.route.key)
	node := cmp.Or(hint, candidates[s.tries%len(candidates)])
	if s.visits[node].round < s.round {
		return node, context.Cause(ctx)
	}
	s.round++
	s.pause = syncx.Backoff(s.pause, base.FirstPause, base.MaxPause)
	err := s.place.Wait(ctx, s.pause, moved)
	// If the route has changed during the wait, it is more recent than the hint.
	if likely := s.route.Likely(s.route.key); likely != candidates[0] {
		node = likely
	}
	return node, err
}

func (f *Handler) logFailure(s *search, cause error) {
	if errors.Is(cause, base.ErrOverloaded) {
		f.rt.Log.Warn("refusing requests because too many wait to be forwarded", "err", cause)
		return
	}
	if errors.Is(cause, errPortClosed) {
		f.rt.DirectLog.Warn("cannot forward a request", "err", cause)
		return
	}
	f.rt.DirectLog.Debug("request found no owner", "shard", s.route.shard, "err", cause)
	for node, v := range s.visits {
		if v.err != nil {
			f.rt.DirectLog.Warn("cannot forward a request: check that the peer serves HTTP on Node.ForwardListener or at the address in its tag",
				"peer", cmp.Or(f.peers.Name(node), node), "tag", f.cfg.Tag, "shard", s.route.shard, "err", v.err)
		}
	}
}
