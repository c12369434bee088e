package node

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// serve dispatches a request from another node. An error means that the request was not executed.
func (n *Node) serve(ctx context.Context, r rpc.Request) ([]byte, error) {
	if !n.life.calls.enter() {
		return nil, &rpc.RemoteError{Code: wire.CodeClosing, Text: "the node is closing"}
	}
	defer n.life.calls.leave()
	n.stats.requestsServed.Add(1)
	switch r.Method {
	case wire.MethodOwner:
		return onShard(n, r, func(g *group, q *wire.OwnerRequest) wire.Message {
			if q.GetAsk() == nil {
				return nil
			}
			return g.askHere(ctx, q)
		})
	case wire.MethodBatch:
		return onShard(n, r, func(g *group, q *wire.BatchRequest) wire.Message { return g.batchHere(ctx, q.GetOps()) })
	case wire.MethodFollow:
		return onShard(n, r, func(g *group, q *wire.FollowRequest) wire.Message { return g.followHere(ctx, q.GetReplica()) })
	case wire.MethodChanges:
		return onShard(n, r, func(g *group, q *wire.ChangesRequest) wire.Message { return g.changesFor(ctx, q) })
	case wire.MethodRenew:
		return handle(n, r, func(q *wire.RenewRequest) (wire.Message, error) {
			if _, err := n.served(q.GetHeader(), 0); err != nil {
				return nil, err
			}
			return n.renewHere(ctx, q), nil
		})
	case wire.MethodPlan:
		return handle(n, r, func(q *wire.PlanRequest) (wire.Message, error) {
			return n.founding.answer(q, len(n.founding.founded()) > 0)
		})
	case wire.MethodCluster:
		return handle(n, r, func(q *wire.ClusterRequest) (wire.Message, error) {
			if err := n.settle(q); err != nil {
				return nil, err
			}
			return n.founding.describe(q), nil
		})
	}
	return nil, invalidRequest(r.Method)
}

func invalidRequest(method uint16) error {
	return &rpc.RemoteError{Code: wire.CodeInvalid, Text: fmt.Sprintf("method %d: cannot read the request", method)}
}

// message is a pointer to a generated request message.
type message[T any] interface {
	*T
	wire.Message
	GetHeader() *wire.Header
}

// handle decodes a request, calls f and encodes its reply.
func handle[T any, M message[T]](n *Node, r rpc.Request, f func(M) (wire.Message, error)) ([]byte, error) {
	q := M(new(T))
	if err := q.UnmarshalVT(r.Body); err != nil {
		n.aside().Warn("request cannot be read", "peer", r.From, "method", r.Method, "err", err)
		return nil, invalidRequest(r.Method)
	}
	if err := n.admit(r.Method, q.GetHeader()); err != nil {
		return nil, err
	}
	reply, err := f(q)
	if err != nil {
		return nil, err
	}
	return reply.MarshalVT()
}

// shardMessage is a request that is addressed to one shard.
type shardMessage[T any] interface {
	message[T]
	GetShard() uint32
}

// onShard handles a request that is addressed to one shard. If f returns nil, the request is
// rejected as invalid.
func onShard[T any, M shardMessage[T]](n *Node, r rpc.Request, f func(*group, M) wire.Message) ([]byte, error) {
	return handle(n, r, func(q M) (wire.Message, error) {
		g, err := n.served(q.GetHeader(), q.GetShard())
		if err != nil {
			return nil, err
		}
		reply := f(g, q)
		if reply == nil {
			return nil, invalidRequest(r.Method)
		}
		return reply, nil
	})
}

// served returns the shard that a request is addressed to. It rejects a caller from another cluster
// or with a format version that this node does not support.
func (n *Node) served(h *wire.Header, shard uint32) (*group, error) {
	cl := n.cluster.Load()
	switch {
	case cl == nil:
		return nil, &rpc.RemoteError{Code: wire.CodeClosing, Text: "the node belongs to no cluster yet"}
	case h.GetCluster() != cl.plan.GetCluster():
		return nil, &rpc.RemoteError{Code: wire.CodeForeign, Text: fmt.Sprintf("caller is of cluster %q, this node of %q", h.GetCluster(), cl.plan.GetCluster())}
	case h.GetVersion() < minFormat || h.GetVersion() > n.maxFormat():
		return nil, &rpc.RemoteError{Code: wire.CodeVersion, Text: fmt.Sprintf("caller speaks version %d, this node %d to %d", h.GetVersion(), minFormat, n.maxFormat())}
	}
	g := n.group(int(shard))
	if g == nil {
		return nil, &rpc.RemoteError{Code: wire.CodeInvalid, Text: fmt.Sprintf("there is no shard %d", shard)}
	}
	return g, nil
}
