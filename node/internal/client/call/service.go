package call

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/admission"
	"github.com/oarlock/oarlock/node/internal/client/retry"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// The limits of calls. docs/limits.md lists them.
const (
	MaxName     = 512
	MaxKey      = 1024
	MaxBody     = 4 << 20
	MaxMetadata = 16 << 10

	maxRunning = 10_000 // handlers of one method on a node
	// maxOutgoing is below the number of requests that a peer serves on a connection. The peer
	// therefore never stops reading, and cancellations always arrive.
	maxOutgoing = 50_000
	maxBytes    = 256 << 20 // of the requests that count toward either limit

	maxWaitingEach  = 10_000 // calls that wait for one destination
	maxWaiting      = maxOutgoing / 2
	maxWaitingBytes = maxBytes / 2
)

// A Func runs a request. It sets the status and the body of the reply.
type Func func(ctx context.Context, q Request, reply *wire.CallReply)

// A Request is an encoded call.
type Request struct {
	Method, Key string
	Body        []byte
	Metadata    [][]byte // names and values in turn
	Idempotent  bool
	Retried     bool // an earlier attempt had an unknown outcome
}

// A Service makes and serves the calls of one node. It is safe for concurrent use.
type Service struct {
	// Shards is the target whose keys are held by the owners of their shards.
	Shards *Target

	rt           *base.Runtime
	peers        *peer.Client
	contacts     contacts
	queue        *admission.Queue
	waiting      retry.Queue[destination]
	waitingBytes base.Quota
	outgoing     load
	calling      *syncx.Gate // the calls that count as outgoing
	sending      *syncx.Gate // the requests that wait for a peer's reply

	answeredAt atomic.Int64 // when this node last answered a peer, as time since boot
	closing    atomic.Bool

	mu       sync.Mutex                             // guards changes of handlers
	handlers atomic.Pointer[map[methodKey]*handler] // replaced, never changed
}

type methodKey struct{ scope, method string }

type handler struct {
	route   Route
	fn      Func
	running load
}

// A load counts calls and the bytes of their requests.
type load struct{ calls, bytes base.Quota }

func (l *load) add(size, maxCalls int) bool {
	if !l.calls.Take(1, maxCalls) {
		return false
	}
	if !l.bytes.Take(size, maxBytes) {
		l.calls.Return(1)
		return false
	}
	return true
}

func (l *load) remove(size int) {
	l.calls.Return(1)
	l.bytes.Return(size)
}

// NewService returns a service without handlers.
func NewService(rt *base.Runtime, peers *peer.Client, shards Route) *Service {
	s := &Service{rt: rt, peers: peers, calling: syncx.NewGate(), sending: syncx.NewGate()}
	s.queue = admission.New(admission.ForHandlers("calls"), &rt.Refusals)
	s.handlers.Store(&map[methodKey]*handler{})
	s.waiting.MaxEach, s.waiting.MaxTotal = maxWaitingEach, maxWaiting
	s.Shards = &Target{service: s, route: shards}
	return s
}

func (s *Service) handler(scope, method string) *handler {
	return (*s.handlers.Load())[methodKey{scope, method}]
}

// swapHandler replaces the handler old by next, and reports whether old was registered. Nil stands
// for no handler.
func (s *Service) swapHandler(key methodKey, old, next *handler) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	handlers := maps.Clone(*s.handlers.Load())
	if handlers[key] != old {
		return false
	}
	handlers[key] = next
	if next == nil {
		delete(handlers, key)
	}
	s.handlers.Store(&handlers)
	return true
}

// A Target is a set of keys, each of which is held by one node at a time.
type Target struct {
	service *Service
	scope   string
	route   Route
}

// Via returns another target of the same node. The scope is its name on all nodes.
func (t *Target) Via(scope string, route Route) *Target {
	return &Target{service: t.service, scope: scope, route: route}
}

// Route returns the target's route.
func (t *Target) Route() Route { return t.route }

// Logger returns the logger of the target's node.
func (t *Target) Logger() hclog.Logger { return t.service.rt.Log }

// Handle registers fn for a method until remove is called.
func (t *Target) Handle(method string, fn Func) (remove func(), err error) {
	s, key, h := t.service, methodKey{t.scope, method}, &handler{route: t.route, fn: fn}
	if err := t.closed(); err != nil {
		return nil, err
	}
	old := s.handler(t.scope, method)
	taken := old != nil && old.route.Life().Err() == nil
	if taken || !s.swapHandler(key, old, h) {
		return nil, fmt.Errorf("%w: this node already handles the method", base.ErrConflict)
	}
	leave, err := t.route.Join()
	if err != nil {
		s.swapHandler(key, h, nil)
		return nil, err
	}
	return sync.OnceFunc(func() {
		s.swapHandler(key, h, nil)
		leave()
	}), nil
}

// closed returns an error once the target or its node is closed.
func (t *Target) closed() error {
	if rt := t.service.rt; rt.Ctx.Err() != nil {
		return rt.ClosedErr()
	} else if t.route.Life().Err() != nil {
		return fmt.Errorf("pool %q: %w", t.scope, base.ErrClosed)
	}
	return nil
}

// Observe reports the beginning of a call to the node's observers.
func (t *Target) Observe(ctx context.Context, method, key string) base.Span {
	observers := t.Observers()
	if !observers.Any() {
		return nil
	}
	return observers.Begin(ctx, t.Describe(method, key))
}

// Observers returns the observers of the target's node.
func (t *Target) Observers() *base.Observers { return &t.service.rt.Observers }

// Describe returns what observers see of a call.
func (t *Target) Describe(method, key string) base.Call {
	return base.Call{Op: "call", Shard: t.route.Shard(key), Name: key, Method: method}
}

// StopServing tells peers to send no more calls. The node must have handed over all of its keys.
//
// The returned function waits until no call is on its way to this node. It then refuses new calls
// of this node. Earlier calls get two election timeouts to find a holder, which may never come, and
// then the drain timeout for their replies.
func (s *Service) StopServing() (drain func(context.Context)) {
	s.closing.Store(true)
	quietAt := time.Duration(s.answeredAt.Load())
	if quietAt != 0 {
		quietAt += s.rt.Allow(2 * contactLifetime)
	}
	return func(ctx context.Context) {
		if d := quietAt - s.rt.Clock.Fast(); d > 0 {
			syncx.Sleep(ctx, d)
		}
		syncx.SleepOrWake(ctx, s.calling.Close(), 2*s.rt.Timing().Election)
		syncx.SleepOrWake(ctx, s.sending.Close(), s.rt.Config.DrainTimeout)
	}
}
