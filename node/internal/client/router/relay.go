package router

import (
	"context"
	"slices"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// passOn passes a peer's request towards the owner, and returns the node that appears to own the shard.
// send sends the request to a node, which must be the last to relay it if relay is set. Unless this node is
// that last relay, it uses the route of its own calls.
//
// Two relays are enough for every holder that keeps its session. The holder reaches a majority of the voters
// through at most one node, and that majority shares a voter with the owner's quorum.
func (r *Router) passOn(ctx context.Context, last bool, send func(node string, relay bool) (served bool, hint string)) (owner string) {
	if !last {
		// This node may make no calls that would reveal a broken link.
		r.findOwner(oneRelay)
		if via := r.Relay(); via != "" {
			_, owner = send(via, true)
			return owner
		}
	}
	return r.relay(ctx, func(node string) (bool, string) { return send(node, false) })
}

// relay passes a peer's request to the likely owner through send, which reports whether the node
// served it and which owner it named. relay returns the node that it tried last.
//
// A node with a replica knows the leader. Any other node has only a hint, which it may never use
// for calls of its own, so it searches here and follows one redirection. Only a success changes the
// hint, because a sick peer abandons requests that the owner would have served.
func (r *Router) relay(ctx context.Context, send func(node string) (served bool, hint string)) (node string) {
	for range 2 {
		node = r.Likely()
		guess := r.relayGuess.Load()
		if guess != nil && *guess != r.rt.ID.Node && r.Local.Replica() == nil {
			node = *guess
		}
		if node == r.rt.ID.Node {
			break
		}
		served, hint := send(node)
		if r.Local.Replica() != nil {
			break
		}
		if served {
			if guess != nil && r.relayGuess.CompareAndSwap(guess, nil) {
				r.Local.SetHint(node)
			}
			break
		}
		next := hint
		if hint == "" || hint == node {
			present := r.Local.Present()
			i := slices.IndexFunc(present, func(x *wire.Replica) bool { return x.GetNode() == node })
			next = present[(i+1)%len(present)].GetNode()
		}
		r.relayGuess.Store(&next)
		// Without an answer, the request may have been executed, and the peer must learn that.
		if hint == "" || ctx.Err() != nil {
			break
		}
	}
	return node
}
