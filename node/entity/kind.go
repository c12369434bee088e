package entity

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/codec"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/client/admission"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

// A Kind is one node's handle to a named set of entities whose state has the type S. It is safe for
// concurrent use, and need not be closed. Open each kind once on a node, and share the handle.
type Kind[S any] struct {
	kind    *kind
	upgrade atomic.Pointer[func(version uint32, stored []byte) (S, error)]

	warnedOfRenamed atomic.Bool
}

// kind is the part of a Kind that does not depend on the state's type.
type kind struct {
	n         *node.Node
	name      string
	opts      Options
	placement placement
	keys      keyspace.Space
	log       hclog.Logger

	target target
	method call.Method[[]byte, []byte] // carries all operations
	caller *caller
	shared *nodeState

	// A call waits for its key first, so that a hot key takes little of the room for all keys.
	eachKey, allKeys *admission.Queue

	operations sync.Map // from a name to its *operation
	onAlarm    atomic.Pointer[handler]
	alarms     counters
	messages   counters // that the kind has sent
}

// A target is the node or the pool that places a kind's keys.
type target interface {
	call.Target
	Shard(key string) *node.Shard
}

// nodeState is what the kinds of one node share.
type nodeState struct {
	opened   sync.Map // from a name to the *kind that was opened last
	outgoing budget
}

// Open returns the kind with the given name, which is 1 to 128 bytes of printable text without a
// slash. It creates the kind if necessary. It waits for a quorum until ctx ends, and ctx bounds only
// that wait. If the shard with the kinds' placements stays without a quorum, Open takes the placement
// from another node that has opened the kind.
//
// Open returns [ErrMismatch] if the kind exists with another [Options.Pool]. Its other errors are
// those of node.Shard.Put, and it can be repeated after any of them.
func Open[S any](ctx context.Context, n *node.Node, name string, opts *Options) (*Kind[S], error) {
	k, err := open(ctx, n, name, cmp.Or(opts, &Options{}).withDefaults())
	if err != nil {
		return nil, fmt.Errorf("open entities %.128q: %w", name, err)
	}
	codec.WarnOfDropped[S](k.opts.Codec, k.log, "state")
	return &Kind[S]{kind: k}, nil
}

func open(ctx context.Context, n *node.Node, name string, o Options) (*kind, error) {
	if err := checkKind(n, name); err != nil {
		return nil, err
	}
	if err := o.validate(n); err != nil {
		return nil, err
	}
	refusals := &bridge.Of(n).Runtime.Refusals
	k := &kind{
		n: n, name: name, opts: o, placement: placementOf(n, o.Pool), keys: keyspace.SpaceOf(name),
		log: n.Logger().With("kind", name), target: n, caller: newCaller(),
		method: methodOf(name, o.Propagator), shared: bridge.State[nodeState](n),
		eachKey: admission.New(admission.ForEntities(maxQueued), refusals), allKeys: admission.New(admission.ForHandlers("calls to entities"), refusals),
	}
	if o.Pool != nil {
		k.target = o.Pool
		bridge.CoverPool(n, o.Pool.Name())
	}
	if err := k.placement.establish(ctx, n, name); err != nil {
		return nil, err
	}
	k.placement.keep(n, name)
	k.shared.opened.Store(name, k)
	return k, nil
}

func methodOf(kind string, p call.Propagator) call.Method[[]byte, []byte] {
	return call.Method[[]byte, []byte]{Name: topic(kind), Idempotent: true, Codec: call.Bytes, Propagator: p}
}

// calls returns the internal form of the kind's target.
func (k *kind) calls() *delivery.Target { return (*delivery.Target)(k.target.CallTarget()) }

// topic names a kind's method of package call, and its topic for node.Node.Ask.
func topic(kind string) string { return delivery.EntityMethods + kind }

// Name returns the kind's name.
func (k *Kind[S]) Name() string { return k.kind.name }

// OnAlarm sets the handler of the kind's alarms. Call it before [Kind.Serve]. It panics if fn is nil.
//
// When fn returns nil, its changes and the alarm's completion commit together. To repeat the alarm,
// call [Entity.SetAlarm] in fn. After an error or a panic the changes are discarded, and the alarm
// is retried without limit, with a backoff of 1 s to 5 minutes. The context ends after
// [Options.AlarmTimeout], when the hold is lost, and when a handover has waited for half of
// DrainTimeout. In the last two cases, an fn that has used the context runs again on the next holder,
// even if it returns nil. The context has the hold, as that of an operation does.
func (k *Kind[S]) OnAlarm(fn func(ctx context.Context, e *Entity[S]) error) {
	if fn == nil {
		panic("entity.OnAlarm: fn is nil")
	}
	k.kind.onAlarm.Store(new(handler(func(ctx context.Context, inv *invocation, _ []byte) ([]byte, error) {
		return nil, k.withState(inv, func(e *Entity[S]) error { return fn(ctx, e) })
	})))
}

// OnUpgrade sets the function that decodes state with a lower version than [Options.Version].
// Without it, the codec decodes such state. If a JSON field then seems to have been renamed, [Kind.Read]
// fails with node.ErrBadValue, while handlers run without the old field and a warning is logged.
//
// The new form is stored when a handler next changes the state. Call OnUpgrade before [Kind.Serve] and
// [Kind.Read], also on nodes that only read. It panics if fn is nil.
func (k *Kind[S]) OnUpgrade(fn func(version uint32, stored []byte) (S, error)) {
	if fn == nil {
		panic("entity.OnUpgrade: fn is nil")
	}
	k.upgrade.Store(&fn)
}

// Serve runs the calls and alarms of the keys that this node holds, and delivers their messages.
// Without a pool, call it on every node that keeps replicas. With a pool, it makes this node a worker,
// and every worker must call it.
//
// Serve blocks until ctx ends, the pool is closed or the node stops, and then until its handlers have
// returned. It returns the cause of ctx or node.ErrClosed. It fails at once with node.ErrConflict if
// this node already serves the kind.
func (k *Kind[S]) Serve(ctx context.Context) error {
	w := base.Work{Kind: base.WorkEntity, Name: k.Name()}
	bridge.WorkBegins(ctx, k.kind.n, w)
	return bridge.WorkEnded(ctx, k.kind.n, w, fmt.Sprintf("Serve of kind %q", k.Name()), newServer(k.kind).serve(ctx))
}
