package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Ask sends q to the shard's owner, local or remote, and retries until an attempt has the outcome
// DONE or ctx ends. The boolean result reports whether an earlier attempt may have been executed. A
// non-nil error wraps the cause of ctx, ErrNoSpace or ErrOverloaded. No other goroutine may use q
// during the call.
func (r *Router) Ask(ctx context.Context, what string, q *wire.OwnerRequest) (reply *wire.OwnerReply, mayBeApplied bool, err error) {
	return r.callOwnerWithTimeout(ctx, r.rt.AttemptTimeout(), what, q, false)
}

// callOwnerWithTimeout sends q to the shard's owner and retries, starting with the given timeout
// for each attempt. The last argument says whether q may already have been executed.
func (r *Router) callOwnerWithTimeout(ctx context.Context, limit time.Duration, what string, q *wire.OwnerRequest, tried bool) (reply *wire.OwnerReply, mayBeApplied bool, err error) {
	mayBeApplied = tried
	// An attempt would fail at once, and the peer would wrongly be considered unresponsive.
	if ctx.Err() != nil {
		return nil, mayBeApplied, r.GaveUp(ctx, what, mayBeApplied)
	}
	q.Shard = uint32(r.Local.ID)
	if q.GetOp() == nil {
		q.Seen = max(q.GetSeen(), r.seenRevision.Load())
	}
	if peer.IsLongPoll(q) {
		limit = r.rt.Allow(2 * base.LongPoll)
	}
	if commit.IsRelease(q.GetOp()) {
		r.releasing.Add(1)
		defer r.releasing.Add(-1)
	}
	place := r.enqueue(q)
	defer place.End()
	start := time.Now()
	timeouts := 0             // number of attempts that timed out
	pause := time.Duration(0) // The first hint is followed at once.
	var silent []string       // the nodes that have not answered this request since one last did
	known := r.ownerSearch.found.Load()
	for attempt := r.firstAttempt; ; attempt = r.attempt {
		// All requests share the target. Others that a live node refuses would always move the target on
		// before this request's turn. So after two silences, the request takes its own round of the nodes.
		var avoid []string
		if len(silent) > 1 {
			avoid = silent
		}
		node, relay := r.TargetAvoiding(avoid)
		if slices.Contains(avoid, node) { // The round is complete.
			silent = nil
		}
		// During a hand-over, the misses of live nodes must not send a long poll to a silent, dead node.
		if peer.IsLongPoll(q) && len(silent) == 0 && r.isPoorGuess(node) {
			node, relay = r.Likely(), false
		}
		// A relay that a search has found since the last attempt began is better than any guess.
		if found := r.ownerSearch.found.Load(); found != known {
			known = found
			if found.owner == r.Likely() {
				node, relay = found.node, true
			}
		}
		q.Relay = relay
		began := time.Now()
		reply = attempt(ctx, limit, node, q)
		switch reply.GetOutcome() {
		case wire.Outcome_DONE:
			r.Served(node, relay, reply.GetHint())
			place.Accepted()
			return reply, mayBeApplied, nil
		case wire.Outcome_NO_SPACE:
			r.Served(node, relay, reply.GetHint())
			if mayBeApplied {
				return nil, mayBeApplied, fmt.Errorf("%s: %w: %w", what, base.ErrUnknown, base.ErrNoSpace)
			}
			return nil, mayBeApplied, fmt.Errorf("%s: %w", what, base.ErrNoSpace)
		case wire.Outcome_OVERLOADED:
			if !mayBeApplied { // Otherwise only a retry can tell the outcome.
				return nil, false, fmt.Errorf("%s: %w: the queue of writes at the owner of shard %d is full", what, base.ErrOverloaded, r.Local.ID)
			}
		case wire.Outcome_UNKNOWN:
			mayBeApplied = true
		}
		if time.Since(began) >= limit {
			// The request needs more time than an attempt gets, for example for much data on a slow
			// network.
			timeouts++
			if timeouts > 1 || isExpensiveRead(q) {
				limit = r.rt.NextTimeout(limit)
			}
		}
		if !callerGaveUp(ctx, q) && r.ownerSearch.found.Load() == known {
			r.Missed(node, relay, reply.GetHint() != "")
		}
		if reply.GetHint() != "" {
			silent = nil
		} else {
			silent = append(silent, node)
		}
		if r.followHint(node, reply.GetHint()) {
			pause = min(pause, base.MaxPause)
		} else {
			pause = max(pause, base.FirstPause)
		}
		r.rt.Stats.Retries.Add(1)
		err := place.Wait(ctx, pause, nil)
		if ctx.Err() != nil {
			return nil, mayBeApplied, r.GaveUp(ctx, what, mayBeApplied)
		} else if err != nil { // Only reads are refused.
			return nil, false, fmt.Errorf("%s: shard %d: %w", what, r.Local.ID, err)
		}
		pause = syncx.Backoff(pause, base.FirstPause, r.maxBackoff(q, time.Since(start)))
	}
}

// isPoorGuess reports whether the likely owner is a better target than node, while no relay is in use.
// That is so if the owner has only just refused a call, or if a node with a replica sees node as failed.
func (r *Router) isPoorGuess(node string) bool {
	if r.Detour() != "" || r.relayed.Load() {
		return false
	}
	if m := r.misses.Load(); m != nil && m.refusedAt != 0 && r.rt.Clock.Fast()-m.refusedAt < r.rt.Timing().Election {
		return true
	}
	m, known := r.peers.Gossip.Member(node)
	return r.Local.Replica() != nil && known && m.State == membership.Failed
}

// followHint reports whether node has named another node as the owner, and if so records that.
func (r *Router) followHint(node, hint string) bool {
	if hint == "" || hint == node {
		return false
	}
	r.Local.SetHint(hint)
	// Reset only if the hint took effect. A local replica may disagree with the hint, and the same
	// node would then be tried again.
	if r.Likely() == hint {
		r.misses.Store(nil)
	}
	return true
}

// maxBackoff returns the maximum backoff between two attempts of one request. It grows when the
// request has been failing for longer than an ordinary failover takes.
func (r *Router) maxBackoff(q *wire.OwnerRequest, since time.Duration) time.Duration {
	switch {
	case commit.IsRelease(q.GetOp()):
		// Retry releases quickly while there are few. They should arrive before a new owner expires
		// their sessions, which would treat the grants as those of a dead holder.
		return base.MaxPause + min(time.Duration(r.releasing.Load())*time.Millisecond, max(since-5*time.Second, 0)/20, 20*base.MaxPause)
	case !peer.IsLongPoll(q):
		return base.MaxPause + min(max(since-5*time.Second, 0)/20, 20*base.MaxPause)
	}
	return base.MaxPause
}

// callerGaveUp reports whether a request went unanswered because the caller cancelled or its long
// poll timed out. Neither counts as a failure of the peer.
func callerGaveUp(ctx context.Context, q *wire.OwnerRequest) bool {
	return ctx.Err() != nil && (peer.IsLongPoll(q) || errors.Is(ctx.Err(), context.Canceled))
}

// isExpensiveRead reports whether answering q may require scanning much of the history or produce a
// large reply.
func isExpensiveRead(q *wire.OwnerRequest) bool {
	return q.GetFormer() != nil || q.GetListRecords() != nil
}

// attempt sends q to one node once, with the given timeout. A write on the owner's own node has no
// timeout and waits for as long as the ownership lasts, because a retry would only cost the write
// its place in a long queue.
func (r *Router) attempt(ctx context.Context, limit time.Duration, node string, q *wire.OwnerRequest) *wire.OwnerReply {
	if node == r.rt.ID.Node && q.GetOp() != nil {
		if o := r.Local.Serving(); o != nil {
			return r.commitOp(ctx, o, o.Timers.WithPromises(q.GetOp()))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.sendTo(ctx, node, q)
}

// sendTo sends q to one node that may own the shard, possibly the local node.
func (r *Router) sendTo(ctx context.Context, node string, q *wire.OwnerRequest) *wire.OwnerReply {
	if node == r.rt.ID.Node {
		return r.Handle(ctx, q)
	}
	q.Header = r.peers.Header()
	reply := &wire.OwnerReply{}
	switch err := r.peers.Call(ctx, node, wire.MethodOwner, q, reply); {
	case err == nil:
		return reply
	case q.GetOp() == nil:
		return notOwner("")
	default:
		return replyForError(err)
	}
}

// replyForError returns the outcome of an operation whose request ended with err and without a
// reply.
func replyForError(err error) *wire.OwnerReply {
	if peer.NotDone(err) {
		return notOwner("")
	}
	return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN}
}

// GaveUp returns the error for a call to this shard whose context ended. The error names the shard.
func (r *Router) GaveUp(ctx context.Context, what string, maybe bool) error {
	return base.ContextError(ctx, fmt.Sprintf("%s: shard %d", what, r.Local.ID), maybe)
}
