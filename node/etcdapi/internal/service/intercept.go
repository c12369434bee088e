package service

import (
	"context"
	"path"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// raftTerm is constant, because some clients avoid a member whose term seems to lag.
const raftTerm = 1

func (s *Service) interceptCall(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := s.admit(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	response, err := handle(ctx, request)
	if err != nil {
		return nil, clientError(ctx, err)
	}
	s.completeHeader(response)
	return response, nil
}

func (s *Service) interceptStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	if err := s.admit(ctx, info.FullMethod); err != nil {
		return err
	}
	if requiresLeader(ctx) {
		stop := s.leader.onLoss(func() { cancel(rpctypes.ErrGRPCNoLeader) })
		defer stop()
	}
	return clientError(ctx, handle(server, &serverStream{stream, ctx, s}))
}

// clientError prefers the reason why a request's context has ended to the errors that follow from it.
func clientError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return store.EtcdError(err)
}

func (s *Service) admit(ctx context.Context, method string) error {
	if instead := equivalentOf(method); instead != "" {
		return status.Errorf(codes.Unimplemented, "oarlock does not implement %s: %s", path.Base(method), instead)
	}
	if s.leader.lost() && requiresLeader(ctx) {
		return rpctypes.ErrGRPCNoLeader
	}
	return s.AwaitJoined(ctx)
}

// equivalentOf says what replaces a method, or returns "" if the method is served.
func equivalentOf(method string) string {
	if strings.HasPrefix(method, "/etcdserverpb.Auth/") {
		return "there are no users or roles; use TLS client certificates, and a keyspace for each tenant"
	}
	switch path.Base(method) {
	case "MemberAdd", "MemberPromote", "MemberUpdate":
		return "start the node with --join or Config.Join"
	case "MemberRemove":
		return `use "oarlock drain" and "oarlock remove"`
	case "MoveLeader":
		return `a node hands over when it shuts down, or after "oarlock drain"`
	case "Snapshot", "Hash", "HashKV":
		return `use "oarlock backup", which includes all keyspaces and has checksums`
	case "Defragment":
		return "the storage reclaims space by itself"
	case "Downgrade":
		return "hold the cluster's format with --max-format"
	}
	return ""
}

// completeHeader adds to a response's header everything but the revision.
func (s *Service) completeHeader(response any) {
	r, ok := response.(interface{ GetHeader() *pb.ResponseHeader })
	if !ok || r.GetHeader() == nil {
		return
	}
	h := r.GetHeader()
	h.ClusterId, h.MemberId, h.RaftTerm = s.members.clusterID(), s.members.self, raftTerm
	for seen := s.revision.Load(); seen < h.Revision; seen = s.revision.Load() {
		s.revision.CompareAndSwap(seen, h.Revision)
	}
}

// A serverStream has a context of its own, and completes the headers of its responses.
type serverStream struct {
	grpc.ServerStream
	ctx     context.Context
	service *Service
}

func (s *serverStream) Context() context.Context { return s.ctx }

func (s *serverStream) SendMsg(response any) error {
	s.service.completeHeader(response)
	return s.ServerStream.SendMsg(response)
}

// receive returns the requests of a stream, so that its handler can wait for other events too. After
// an error other than io.EOF, gRPC ends the stream itself.
func receive[Req, Resp any](stream grpc.BidiStreamingServer[Req, Resp]) <-chan *Req {
	requests := make(chan *Req)
	go func() { // Stops just after the handler has returned, because only that interrupts Recv.
		defer close(requests)
		for r, err := stream.Recv(); err == nil; r, err = stream.Recv() {
			select {
			case requests <- r:
			case <-stream.Context().Done():
				return
			}
		}
	}()
	return requests
}
