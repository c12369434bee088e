package owner

import (
	"context"
	"errors"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// A Service sends requests to the owner, and answers them while this node is the owner.
type Service struct {
	// Header returns the current revision. It waits for the first write of a new keyspace.
	Header      Method[*emptypb.Empty, *pb.ResponseHeader]
	Put         Method[*pb.PutRequest, *pb.PutResponse]
	Txn         Method[*pb.TxnRequest, *pb.TxnResponse]
	DeleteRange Method[*pb.DeleteRangeRequest, *pb.DeleteRangeResponse]
	Compact     Method[*pb.CompactionRequest, *pb.CompactionResponse]
	LeaseMethods

	node     *node.Node
	keyspace *store.Keyspace
	handlers []func() (remove func(), err error)
	removers []func()
	ctx      context.Context // ends in Close
	cancel   context.CancelCauseFunc
	running  sync.WaitGroup

	mu      sync.Mutex // guards current, and orders Close and new coordinators
	current *coordinator
}

// LeaseMethods are the methods of a Service that concern leases.
type LeaseMethods struct {
	Grant      Method[*pb.LeaseGrantRequest, *pb.LeaseGrantResponse]
	Revoke     Method[*pb.LeaseRevokeRequest, *pb.LeaseRevokeResponse]
	Renew      Method[*pb.LeaseKeepAliveRequest, *pb.LeaseKeepAliveResponse]
	TimeToLive Method[*pb.LeaseTimeToLiveRequest, *pb.LeaseTimeToLiveResponse]
	Leases     Method[*pb.LeaseLeasesRequest, *pb.LeaseLeasesResponse]
}

// ownName is reserved by node.OwnOptions. The node does not count this Own call as the program's work.
const ownName = "oarlock/etcdapi"

// Open starts the service. It returns node.ErrConflict if the node already serves the keyspace.
func Open(n *node.Node, k *store.Keyspace) (*Service, error) {
	s := &Service{node: n, keyspace: k}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.Header = define(s, "header", idempotent, (*coordinator).header)
	s.Put = define(s, "put", atMostOnce, (*coordinator).put)
	s.Txn = define(s, "txn", atMostOnce, (*coordinator).txn)
	s.DeleteRange = define(s, "delete", atMostOnce, (*coordinator).deleteRange)
	s.Compact = define(s, "compact", atMostOnce, (*coordinator).compact)
	s.Grant = define(s, "grant", atMostOnce, (*coordinator).grant)
	s.Revoke = define(s, "revoke", atMostOnce, (*coordinator).revoke)
	s.Renew = defineRenew(s)
	s.TimeToLive = define(s, "ttl", idempotent, (*coordinator).timeToLive)
	s.Leases = define(s, "leases", idempotent, (*coordinator).listLeases)
	for _, handle := range s.handlers {
		remove, err := handle()
		if err != nil {
			s.Close()
			return nil, err
		}
		s.removers = append(s.removers, remove)
	}
	opts := &node.OwnOptions{Name: ownName}
	s.running.Go(func() { _ = n.Own(s.ctx, opts, s.own) }) // Stops in Close or with the node, which are its only errors.
	return s, nil
}

// Close stops the service, and waits for its goroutines. It must be called only once.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel(node.ErrLost)
	s.mu.Unlock()
	s.running.Wait()
	for _, remove := range s.removers {
		remove()
	}
}

// own returns at once, because the node's probes would wait until a running callback has lasted.
func (s *Service) own(_ context.Context, o node.Ownership) error {
	if o.Shard().ID() == s.keyspace.Shard.ID() {
		s.running.Go(func() { s.keepCoordinator(o) }) // Stops when the ownership or the service ends.
	}
	return nil
}

// keepCoordinator keeps a coordinator running, so that leases expire even if no request arrives.
func (s *Service) keepCoordinator(o node.Ownership) {
	ctx := o.Context(s.ctx)
	for ctx.Err() == nil {
		if c, err := s.coordinator(ctx, o); err == nil {
			_ = await(ctx, c.ctx.Done()) // The loop checks ctx.
		}
		sleep(ctx, expiryInterval)
	}
}

// coordinator returns the coordinator of an ownership once it is ready.
func (s *Service) coordinator(ctx context.Context, o node.Ownership) (*coordinator, error) {
	c := s.ensureCoordinator(o)
	if c == nil {
		return nil, node.ErrLost
	}
	if err := await(ctx, c.loaded); err != nil {
		return nil, err
	}
	return c, c.check()
}

// ensureCoordinator returns nil if the service or the ownership has ended.
func (s *Service) ensureCoordinator(o node.Ownership) *coordinator {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil || o.Check() != nil {
		return nil
	}
	if c := s.current; c != nil && c.ownership.Token() == o.Token() {
		return c
	}
	c := newCoordinator(s.ctx, s.keyspace, o)
	s.current = c
	s.running.Go(func() { s.run(c) }) // Stops when the ownership or the service ends.
	return c
}

// run runs a coordinator, and then makes way for the next.
func (s *Service) run(c *coordinator) {
	err := c.run()
	if !errors.Is(err, node.ErrLost) && c.ownership.Check() == nil {
		s.node.Logger().Warn("reloading the etcd keyspace", "keyspace", s.keyspace.Name, "err", err)
		sleep(s.ctx, expiryInterval)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == c {
		s.current = nil
	}
}
