// Package service implements etcd's gRPC services for one keyspace on one node.
//
// Any node serves reads and watches, and passes writes and leases to package owner. The interceptors
// in intercept.go do what all methods share: they complete headers, convert errors, and apply
// require-leader, for which a leaderMonitor probes the shard's owner.
package service

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/owner"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

const (
	// A fixed window saves the pings with which gRPC would estimate a window.
	windowBytes = 1 << 20
	// Workers keep their stacks, which a new goroutine would have to grow for each request.
	streamWorkers = 64
)

// A Service answers the requests for one keyspace.
type Service struct {
	node     *node.Node
	keyspace *store.Keyspace
	replica  *store.Keyspace // reads this node's replica in any state
	owner    *owner.Service
	members  *members
	leader   *leaderMonitor
	joined   chan struct{}
	revision atomic.Int64 // the highest in any response
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// Open starts the service without waiting for a cluster.
func Open(n *node.Node, name string) (_ *Service, err error) {
	s := &Service{node: n, keyspace: store.New(n, name), replica: store.New(n, name), leader: newLeaderMonitor()}
	s.joined = make(chan struct{})
	s.replica.Shard = s.replica.Shard.Stale(math.MaxInt64)
	s.owner, err = owner.Open(n, s.keyspace)
	if err != nil {
		return nil, err
	}
	s.members, err = openMembers(n, s.keyspace)
	if err != nil {
		s.owner.Close()
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.running.Go(func() { s.leader.run(ctx, s.keyspace) }) // Stops in Close.
	s.running.Go(func() { s.join(ctx) })                   // Stops in Close.
	return s, nil
}

// NewServer returns a gRPC server with all services. As in etcd, Lock and Election are recipes that
// run on a client of the same keyspace.
func (s *Service) NewServer(recipes *clientv3.Client) *grpc.Server {
	server := grpc.NewServer(
		grpc.UnaryInterceptor(s.interceptCall),
		grpc.StreamInterceptor(s.interceptStream),
		grpc.MaxRecvMsgSize(store.MaxRequestBytes+512<<10),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(4*windowBytes),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
	)
	pb.RegisterKVServer(server, kvServer{Service: s})
	pb.RegisterWatchServer(server, watchServer{Service: s})
	pb.RegisterLeaseServer(server, leaseServer{Service: s})
	pb.RegisterClusterServer(server, clusterServer{Service: s})
	pb.RegisterMaintenanceServer(server, maintenanceServer{Service: s})
	pb.RegisterAuthServer(server, pb.UnimplementedAuthServer{})
	v3lockpb.RegisterLockServer(server, v3lock.NewLockServer(recipes))
	v3electionpb.RegisterElectionServer(server, v3election.NewElectionServer(recipes))
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	return server
}

// Advertise adds a client URL to this node's entry in the member list.
func (s *Service) Advertise(url string) { s.members.advertise(url) }

// Close stops the service, which ends the writes that wait for a commit. It must be called only once.
func (s *Service) Close() {
	s.cancel()
	s.members.close()
	s.owner.Close()
	s.running.Wait()
}
