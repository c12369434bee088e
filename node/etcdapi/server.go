package etcdapi

import (
	"context"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/service"
)

const (
	maxName        = 64
	nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	pipeBytes      = 256 << 10
)

// A Server serves one keyspace on one node. It is safe for concurrent use.
type Server struct {
	node    *node.Node
	service *service.Service
	pipe    *bufconn.Listener // of the clients in this process
	local   *grpc.Server      // serves pipe
	client  *clientv3.Client  // for the JSON gateway, Lock and Election
	ctx     context.Context   // ends when the server begins to close
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex // guards listeners
	listeners []*listener
}

// Serve serves a keyspace until the server is closed or the node stops. It does not block. The name
// has 1 to 64 letters, digits, dots, hyphens or underscores, and selects the shard n.Shard(name).
//
// Call Serve on every node that stores replicas, because the shard's owner runs the writes. For the
// placement of shards, Serve counts as a call of node.Node.Own.
//
// Serve returns node.ErrConflict if the node already serves the keyspace, and node.ErrInvalid or
// node.ErrClosed.
func Serve(n *node.Node, name string) (_ *Server, err error) {
	if n == nil {
		return nil, fmt.Errorf("serve keyspace %q: %w: the node is nil", name, node.ErrInvalid)
	}
	if name == "" || len(name) > maxName || strings.Trim(name, nameCharacters) != "" {
		return nil, fmt.Errorf("serve keyspace %.100q: %w: give 1 to %d letters, digits, dots, hyphens or underscores", name, node.ErrInvalid, maxName)
	}
	s := &Server{node: n, pipe: bufconn.Listen(pipeBytes)}
	s.service, err = service.Open(n, name)
	if err != nil {
		return nil, fmt.Errorf("serve keyspace %q: %w", name, err)
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.client, err = s.Client()
	if err != nil {
		s.cancel()
		s.service.Close()
		return nil, fmt.Errorf("serve keyspace %q: %w", name, err)
	}
	s.local = s.service.NewServer(s.client)
	s.running.Go(func() { _ = s.local.Serve(s.pipe) }) // Stops in closeWhenDone. A pipe cannot fail.
	s.running.Go(s.closeWhenDone)                      // Stops after Close, or with the node.
	return s, nil
}

// Client returns a new client that reaches the keyspace without a socket. It does not wait for the
// cluster. The caller must close the client. Closing the server also ends the client's context.
//
// Client returns node.ErrClosed if the server is closed.
func (s *Server) Client() (*clientv3.Client, error) {
	if s.ctx.Err() != nil {
		return nil, fmt.Errorf("create an etcd client: %w", node.ErrClosed)
	}
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return s.pipe.DialContext(ctx) }
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{inProcessEndpoint},
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(dial),
			grpc.WithStaticStreamWindowSize(pipeBytes),
			grpc.WithStaticConnWindowSize(pipeBytes),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		},
		Context: s.ctx,
		Logger:  zap.NewNop(),
	})
	if err != nil {
		return nil, fmt.Errorf("create an etcd client: %w", err)
	}
	client.Cluster = inProcessCluster{client.Cluster}
	return client, nil
}

// Close closes the listeners and connections at once, and waits for their requests to end. Writes in
// progress may still be applied. The keys and leases stay in the cluster, and the node stays open.
// Close may be called more than once, and always returns nil.
func (s *Server) Close() error {
	s.cancel()
	s.running.Wait()
	return nil
}

func (s *Server) closeWhenDone() {
	select {
	case <-s.ctx.Done():
	case <-s.node.Done():
	}
	s.mu.Lock()
	s.cancel()
	listeners := s.listeners
	s.mu.Unlock()

	// The servers wait for their requests, some of which end only with the service.
	var closing sync.WaitGroup
	for _, l := range listeners {
		closing.Go(l.close)
	}
	closing.Go(s.local.Stop)
	s.service.Close()
	closing.Wait()
	_ = s.client.Close() // It only reports that its context has ended.
}
