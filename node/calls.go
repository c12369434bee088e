package node

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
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

// shardRoute leads calls and forwarded requests to the owners of shards.
type shardRoute struct{ n *Node }

// router returns the router of the key's shard, or nil while the node belongs to no cluster.
func (s shardRoute) router(key string) *router.Router {
	cl := s.n.cluster.Load()
	if cl == nil {
		return nil
	}
	return cl.routers.Routers[topology.ShardOf(key, len(cl.routers.Routers)-1)]
}

func (s shardRoute) Enter(key string) (a router.Admission, draining bool) {
	r := s.router(key)
	if r == nil {
		return nil, false
	}
	o := r.Local.Owned()
	if o == nil || !o.Enter() {
		return nil, o != nil
	}
	return shardAdmission{Ownership{o, s.n}}, false
}

func (s shardRoute) Shard(key string) int {
	if r := s.router(key); r != nil {
		return int(r.Local.ID)
	}
	return 0
}

func (s shardRoute) Likely(key string) string {
	if r := s.router(key); r != nil {
		return r.Likely()
	}
	return ""
}

func (s shardRoute) Candidates(key string) []string {
	if r := s.router(key); r != nil {
		return r.Candidates()
	}
	return nil
}

func (s shardRoute) Changed() <-chan struct{} {
	if cl := s.n.cluster.Load(); cl != nil {
		return cl.shards.OwnersChanged()
	}
	return s.n.bootstrapped
}

func (s shardRoute) Group(key string) int    { return s.Shard(key) }
func (s shardRoute) Served(key, node string) { s.router(key).Local.SetHint(node) }
func (s shardRoute) Join() (func(), error)   { return s.n.workers.AddHandler(), nil }
func (s shardRoute) Life() context.Context   { return s.n.rt.Ctx }

func (shardRoute) Callback(h router.Hold) (router.Admission, *syncx.Hooks) {
	a := shardAdmission{h.(Ownership)}
	return a, &a.o.BeforeHandover
}

// shardAdmission lets a request run under an ownership.
type shardAdmission struct{ Ownership }

func (a shardAdmission) Lost() context.Context { return a.o.Context() }
func (a shardAdmission) Leave()                { a.o.Leave() }

func (a shardAdmission) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownershipKey{}, a.Ownership)
}
