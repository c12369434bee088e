package service

import (
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
	"github.com/oarlock/oarlock/node/etcdapi/internal/watch"
)

// snapshot returns a snapshot for a read. A serializable read uses this node's replica, unless that
// is behind a response of this node: a client of etcd reads its own writes on the same member.
func (s *Service) snapshot(ctx context.Context, serializable bool) (*store.Snapshot, error) {
	if serializable {
		seen := s.revision.Load()
		local := s.replica.Snapshot()
		if revision, err := local.Revision(ctx); err == nil && revision >= seen {
			return local, nil
		}
	}
	return s.keyspace.Snapshot(), s.awaitFirstRevision(ctx)
}

func (s *Service) awaitFirstRevision(ctx context.Context) error {
	if s.revision.Load() > 0 {
		return nil
	}
	_, err := s.owner.Header(ctx, nil)
	return err
}

type kvServer struct {
	pb.UnimplementedKVServer
	*Service
}

func (s kvServer) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if err := store.ValidateRange(r); err != nil {
		return nil, err
	}
	snapshot, err := s.snapshot(ctx, r.Serializable)
	if err != nil {
		return nil, err
	}
	response, err := snapshot.Range(ctx, r)
	if r.Serializable && errors.Is(err, rpctypes.ErrGRPCFutureRev) { // Another node may have shown that revision.
		return s.keyspace.Snapshot().Range(ctx, r)
	}
	return response, err
}

func (s kvServer) RangeStream(r *pb.RangeRequest, stream pb.KV_RangeStreamServer) error {
	if err := store.ValidateRange(r); err != nil {
		return err
	}
	snapshot, err := s.snapshot(stream.Context(), r.Serializable)
	if err != nil {
		return err
	}
	send := func(part *pb.RangeResponse) error {
		s.completeHeader(part)
		return stream.Send(&pb.RangeStreamResponse{RangeResponse: part})
	}
	last, err := snapshot.RangeStream(stream.Context(), r, send)
	if err != nil {
		return err
	}
	return send(last)
}

func (s kvServer) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	if err := store.ValidatePut(r); err != nil {
		return nil, err
	}
	return s.owner.Put(ctx, r)
}

func (s kvServer) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	if len(r.Key) == 0 {
		return nil, rpctypes.ErrGRPCEmptyKey
	}
	return s.owner.DeleteRange(ctx, r)
}

func (s kvServer) Txn(ctx context.Context, t *pb.TxnRequest) (*pb.TxnResponse, error) {
	if err := store.ValidateTxn(t); err != nil {
		return nil, err
	}
	if !store.IsReadOnly(t) {
		return s.owner.Txn(ctx, t)
	}
	snapshot, err := s.snapshot(ctx, isSerializable(t))
	if err != nil {
		return nil, err
	}
	plan, err := snapshot.Plan(ctx, t, nil)
	if err != nil {
		return nil, err
	}
	return plan.Response, nil
}

func isSerializable(t *pb.TxnRequest) bool {
	ops := slices.Concat(t.Success, t.Failure)
	return len(ops) > 0 && !slices.ContainsFunc(ops, func(op *pb.RequestOp) bool { return !op.GetRequestRange().GetSerializable() })
}

func (s kvServer) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	return s.owner.Compact(ctx, r)
}

type watchServer struct {
	pb.UnimplementedWatchServer
	*Service
}

func (s watchServer) Watch(stream pb.Watch_WatchServer) error {
	if err := s.awaitFirstRevision(stream.Context()); err != nil {
		return err
	}
	return watch.Serve(s.keyspace, stream, receive(stream))
}
