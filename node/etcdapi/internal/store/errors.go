package store

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

// ErrNoRevision means that nothing was ever written to the shard. etcd's revisions begin at 1, so
// the read must wait for the owner's first write.
var ErrNoRevision = status.Error(codes.Unavailable, "etcdserver: the keyspace is not initialized yet")

// TooLarge returns the error for a request that etcd would accept, but that exceeds a limit here.
func TooLarge(format string, args ...any) error {
	return status.Error(codes.InvalidArgument, "etcdserver: request is too large: "+fmt.Sprintf(format, args...))
}

// EtcdError converts an error of the node to the error that etcd returns in the same situation.
// Clients compare the texts, so it adds no details. It returns other errors unchanged.
func EtcdError(err error) error {
	switch {
	case errors.Is(err, node.ErrUnknown):
		return rpctypes.ErrGRPCTimeout
	case errors.Is(err, node.ErrCompacted):
		return rpctypes.ErrGRPCCompacted
	case errors.Is(err, node.ErrNoSpace):
		return rpctypes.ErrGRPCNoSpace
	case errors.Is(err, node.ErrOverloaded):
		return rpctypes.ErrGRPCRequestTooManyRequests
	case errors.Is(err, node.ErrTooLarge):
		return TooLarge("%v", err)
	case errors.Is(err, node.ErrClosed):
		return rpctypes.ErrGRPCStopped
	case errors.Is(err, node.ErrFenced), errors.Is(err, node.ErrLost):
		return rpctypes.ErrGRPCLeaderChanged
	case errors.Is(err, call.ErrNoHandler):
		return status.Error(codes.Unavailable, "etcdserver: the shard's owner does not serve this keyspace: call etcdapi.Serve on every node")
	case errors.Is(err, context.Canceled):
		return rpctypes.ErrGRPCCanceled
	case errors.Is(err, node.ErrNoQuorum), errors.Is(err, context.DeadlineExceeded):
		return rpctypes.ErrGRPCTimeout
	}
	return err
}
