package httpproxy

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/port"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Service holds what all handlers of a node share, and answers their peers' RPCs. It is safe for
// concurrent use.
type Service struct {
	rt       *base.Runtime
	peers    *peer.Client
	keys     *keyring // behind a pointer, so that fmt does not reach the keys from a Node
	verifier *verifier
	port     *port.Port
	origins  sync.Map // from each attempt that has sent a reference to its *wire.ForwardOrigin
	writers  sync.Map // from each signed attempt to the http.ResponseWriter of its client
	// anyNodeServes is set once a handler has AnyNode, so that it may lead to a node without replicas.
	anyNodeServes atomic.Bool
	warnedOfClear atomic.Bool

	mu       sync.Mutex                        // guards the fields below
	handlers map[string]weak.Pointer[Endpoint] // by ID
	waiting  map[string]chan struct{}          // requests that wait for their body, by attempt
}

// NewService returns the service of a node. It does nothing until the node has a handler.
func NewService(rt *base.Runtime, peers *peer.Client, p *port.Port) *Service {
	return &Service{
		rt: rt, peers: peers, port: p,
		keys:     &keyring{rt: rt, peers: peers, keys: map[string]peerKey{}},
		verifier: newVerifier(rt.MaxAttemptTimeout()),
		handlers: map[string]weak.Pointer[Endpoint]{},
		waiting:  map[string]chan struct{}{},
	}
}

// PrepareToClose fetches the keys that the handlers with AnyNode need once the node has closed.
// Keeping them fresh all the time would connect every node to every other.
func (s *Service) PrepareToClose(ctx context.Context) {
	if s.anyNodeServes.Load() {
		s.keys.refresh(ctx, true)
	}
}

// HandleKey returns the key with which peers sign requests for this process.
func (s *Service) HandleKey() *wire.ForwardKeyReply {
	return &wire.ForwardKeyReply{Node: s.rt.ID.Node, Nonce: s.peers.Nonce(), Key: s.verifier.key, Age: int64(s.peers.Age()), TakesTickets: true}
}

// HandleStart lets a request that waits for its body run.
func (s *Service) HandleStart(q *wire.ForwardStartRequest) *wire.ForwardStartReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	start, ok := s.waiting[string(q.GetAttempt())]
	if ok {
		close(start)
		delete(s.waiting, string(q.GetAttempt()))
	}
	return &wire.ForwardStartReply{Started: ok}
}

// expectStart returns a channel that HandleStart closes. The caller must call forget.
func (s *Service) expectStart(attempt []byte) (start <-chan struct{}, forget func()) {
	c := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting[string(attempt)] = c
	return c, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.waiting, string(attempt))
	}
}

// sendStart tells node to run an attempt without waiting for its body. It retries until ctx ends.
// The attempt must no longer be withdrawable.
func (s *Service) sendStart(ctx context.Context, node string, attempt []byte) {
	for pause := time.Duration(0); s.rt.Ctx.Err() == nil; {
		call, cancel := context.WithTimeout(ctx, s.rt.AttemptTimeout())
		var reply wire.ForwardStartReply
		err := s.peers.Call(call, node, wire.MethodForwardStart, &wire.ForwardStartRequest{Header: s.peers.Header(), Attempt: attempt}, &reply)
		cancel()
		pause = syncx.Backoff(pause, hop.SilenceDelay, s.rt.AttemptTimeout())
		started := err == nil && reply.GetStarted()
		if started || !syncx.Sleep(ctx, pause) {
			return
		}
	}
}
