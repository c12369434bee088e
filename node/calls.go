package node

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/call"
	"github.com/oarlock/oarlock/node/internal/router"
	"github.com/oarlock/oarlock/node/internal/topology"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A CallTarget connects package node/call to a node or a pool. It has no other use.
type CallTarget call.Target

// CallTarget makes a Node a target for package node/call.
func (n *Node) CallTarget() *CallTarget {
	if n == nil {
		return nil
	}
	return (*CallTarget)(n.calls.Shards)
}

// isCall reports whether a method of the cluster port runs the handlers of package node/call. Close
// does not wait for them, because a handler may hang or call Close.
func isCall(method uint16) bool { return method == wire.MethodCall }

// serveCall answers another node's call. It uses nothing that Close releases.
func (n *Node) serveCall(ctx context.Context, r rpc.Request) ([]byte, error) {
	return handle(n, r, func(q *wire.CallRequest) (wire.Message, error) {
		if _, err := n.shardForRequest(q.GetHeader(), 0); err != nil {
			return nil, err
		}
		return n.calls.Serve(ctx, q), nil
	})
}

// shardCalls is the call.Route that leads to the owners of shards.
type shardCalls struct{ n *Node }

// router returns the router of the key's shard, or nil while the node belongs to no cluster.
func (s shardCalls) router(key string) *router.Router {
	cl := s.n.cluster.Load()
	if cl == nil {
		return nil
	}
	return cl.routers.Routers[topology.ShardOf(key, len(cl.routers.Routers)-1)]
}

func (s shardCalls) Enter(key string) (h call.Hold, draining bool) {
	r := s.router(key)
	if r == nil {
		return nil, false
	}
	o := r.Local.Owned()
	if o == nil || !o.Enter() {
		return nil, o != nil
	}
	return shardCall{Ownership{o, s.n}}, false
}

func (s shardCalls) Shard(key string) int {
	if r := s.router(key); r != nil {
		return int(r.Local.ID)
	}
	return 0
}

func (s shardCalls) Likely(key string) string {
	if r := s.router(key); r != nil {
		return r.Likely()
	}
	return ""
}

func (s shardCalls) Candidates(key string) []string {
	if r := s.router(key); r != nil {
		return r.Candidates()
	}
	return nil
}

func (s shardCalls) Changed() <-chan struct{} {
	if cl := s.n.cluster.Load(); cl != nil {
		return cl.shards.OwnersChanged()
	}
	return s.n.bootstrapped
}

func (s shardCalls) Group(key string) int    { return s.Shard(key) }
func (s shardCalls) Served(key, node string) { s.router(key).Local.SetHint(node) }
func (s shardCalls) Join() (func(), error)   { return s.n.workers.AddHandler(), nil }
func (s shardCalls) Life() context.Context   { return s.n.rt.Ctx }

// shardCall is the call.Hold of a call under an ownership.
type shardCall struct{ Ownership }

func (c shardCall) Lost() context.Context { return c.o.Context() }
func (c shardCall) Leave()                { c.o.Leave() }

func (c shardCall) Value(key any) any {
	if key == (ownershipKey{}) {
		return c.Ownership
	}
	return nil
}
