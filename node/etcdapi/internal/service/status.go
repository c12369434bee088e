package service

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// Version is the version of etcd whose API is served. Clients choose their features by it.
const Version = "3.7.0"

// Healthy returns nil if the shard's owner serves the keyspace, and answers this node.
func (s *Service) Healthy(ctx context.Context) error {
	_, err := s.ownerHeader(ctx)
	return err
}

func (s *Service) ownerHeader(ctx context.Context) (*pb.ResponseHeader, error) {
	if s.leader.lost() {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	header, err := s.owner.Header(ctx, nil)
	return header, store.EtcdError(err)
}

type clusterServer struct {
	pb.UnimplementedClusterServer
	*Service
}

// MemberList needs a quorum if the request is linearizable, as the request of a client's Sync is.
func (s clusterServer) MemberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	s.members.exchange(ctx)
	if r.Linearizable && !probe(ctx, s.keyspace) {
		return nil, rpctypes.ErrGRPCTimeout
	}
	return &pb.MemberListResponse{Header: &pb.ResponseHeader{}, Members: s.members.list()}, nil
}

type maintenanceServer struct {
	pb.UnimplementedMaintenanceServer
	*Service
}

// Status names the shard's owner as the leader. It also answers without a quorum.
func (s maintenanceServer) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	r := &pb.StatusResponse{
		Header: store.Header(s.revision.Load()), Version: Version, StorageVersion: Version, RaftTerm: raftTerm,
		DowngradeInfo: &pb.DowngradeInfo{},
	}
	if usage, err := s.node.DiskUsage(); err == nil { // A node without replicas may have no disk.
		r.DbSize, r.DbSizeInUse, r.DbSizeQuota = int64(usage.Database), int64(usage.Database), int64(usage.Total)
	}
	if err := s.addLeader(ctx, r); err != nil {
		r.Errors = []string{rpctypes.ErrNoLeader.Error()}
	}
	return r, nil
}

func (s maintenanceServer) addLeader(ctx context.Context, r *pb.StatusResponse) error {
	header, err := s.ownerHeader(ctx)
	if err != nil {
		return err
	}
	shard := s.keyspace.Shard.ID()
	owner, _, err := s.node.Owner(ctx, shard)
	if err != nil {
		return err
	}
	r.Header = header
	r.Leader = numberOf(owner.ID)
	if shards := s.node.Status().Shards; shard < len(shards) {
		r.RaftIndex, r.RaftAppliedIndex = shards[shard].Applied, shards[shard].Applied
	}
	return nil
}

// Alarm lists no alarms. The health check of etcdctl asks for them.
func (s maintenanceServer) Alarm(_ context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if r.Action == pb.AlarmRequest_ACTIVATE {
		return nil, status.Error(codes.Unimplemented, `oarlock has no alarms: "oarlock status" reports problems`)
	}
	return &pb.AlarmResponse{Header: store.Header(s.revision.Load())}, nil
}
