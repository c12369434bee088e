package owner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

const (
	// maxResponseBytes leaves room in the 4 MiB of a call's result for revisions that are set later.
	maxResponseBytes = 4_000_000
	retryPause       = 20 * time.Millisecond
)

// A Method runs a valid request on the shard's owner. It waits for an owner until ctx ends, or
// without a deadline for the node's RequestTimeout.
type Method[Req, Resp proto.Message] func(context.Context, Req) (Resp, error)

// A retryPolicy says whether a request is sent again after an unknown outcome.
type retryPolicy bool

const (
	atMostOnce retryPolicy = false
	idempotent retryPolicy = true
)

// define adds a handler to s, and returns the method that calls it.
func define[Req, Resp proto.Message](s *Service, name string, policy retryPolicy, fn func(*coordinator, context.Context, Req) (Resp, error)) Method[Req, Resp] {
	m := call.Method[[]byte, []byte]{Name: s.keyspace.Root + name, Idempotent: bool(policy), Codec: call.Bytes}
	handle := func(ctx context.Context, _ string, body []byte) ([]byte, error) {
		request, err := unmarshal[Req](body)
		if err != nil {
			return nil, err
		}
		c, err := s.coordinator(ctx, node.OwnershipOf(ctx))
		if err != nil {
			return encodeReply(nil, err)
		}
		return encodeReply(fn(c, ctx, request))
	}
	s.handlers = append(s.handlers, func() (func(), error) { return m.Handle(s.node, handle) })
	return func(ctx context.Context, request Req) (none Resp, err error) {
		body, err := s.call(ctx, m, request)
		if err != nil {
			return none, err
		}
		return unmarshal[Resp](body)
	}
}

// call repeats a request that was not done because its coordinator ended.
func (s *Service) call(ctx context.Context, m call.Method[[]byte, []byte], request proto.Message) ([]byte, error) {
	body, err := proto.Marshal(request)
	if err != nil {
		return nil, err
	}
	giveUp := time.Now().Add(s.node.RequestTimeout())
	for {
		reply, err := m.Call(ctx, s.node, s.keyspace.Name, body)
		if err != nil {
			return nil, err
		}
		response, err := decodeReply(reply)
		if !errors.Is(err, rpctypes.ErrGRPCLeaderChanged) || time.Now().After(giveUp) {
			return response, err
		}
		sleep(ctx, retryPause)
	}
}

// encodeReply returns a gRPC code in one byte, followed by the response or the text of the error.
func encodeReply(response proto.Message, err error) ([]byte, error) {
	if err != nil {
		s := status.Convert(store.EtcdError(err))
		return append([]byte{byte(s.Code())}, s.Message()...), nil
	}
	return proto.MarshalOptions{}.MarshalAppend([]byte{byte(codes.OK)}, response)
}

func decodeReply(reply []byte) ([]byte, error) {
	if len(reply) == 0 {
		return nil, fmt.Errorf("%w: the owner's reply is empty", node.ErrUnknown)
	}
	if code := codes.Code(reply[0]); code != codes.OK {
		return nil, status.Error(code, string(reply[1:]))
	}
	return reply[1:], nil
}

func unmarshal[M proto.Message](data []byte) (m M, err error) {
	m = m.ProtoReflect().New().Interface().(M)
	return m, proto.Unmarshal(data, m)
}

// checkSize must accept a response before its request changes anything.
func checkSize(response proto.Message) error {
	if proto.Size(response) > maxResponseBytes {
		return store.TooLarge("the response exceeds the limit of %d bytes for writes and leases", maxResponseBytes)
	}
	return nil
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
