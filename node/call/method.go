package call

import (
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/codec"
	"github.com/oarlock/oarlock/node/internal/client/admission"
	"github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A Target says which node serves a key. For a *node.Node, that is the owner of the key's shard.
// For a *pool.Pool, it is the holder of the key's partition.
type Target interface {
	CallTarget() *node.CallTarget
}

// A Method is a function from Req to Resp that runs on the owner of a key. The callers and the
// handlers must declare it in the same way. It is safe for concurrent use.
type Method[Req, Resp any] struct {
	// Name identifies the method within a target, and is a label of the metrics. It has 1 to 512
	// bytes of UTF-8. Names that begin with "oarlock/" are reserved.
	Name string
	// Idempotent makes a call retry after an unknown outcome. The handler may then run more than
	// once for a call, and the runs may overlap. If the owner freezes, the retry follows after about 3 s.
	Idempotent bool
	// Errors lists the errors of the handler that a caller can match with errors.Is. They are
	// identified by their texts, which must differ and must not change between versions.
	Errors []error
	// Codec encodes requests and results, which may have up to 4 MiB each. Nil means JSON. A call
	// on the owner uses the codec too, so the caller and the handler never share memory.
	Codec Codec
	// Propagator, if set, carries values of the caller's context to the handler. No other values
	// reach the handler, except for those of a node.Observer, such as the trace of node/oteltrace.
	Propagator Propagator
}

// Handle makes this node run fn for the calls to the keys that it holds, until remove is called.
// Calls that are already running continue after remove.
//
// With a node as the target, a handler counts as an Own when shards are placed. With a pool, it
// makes this node a worker. Handle the same methods on all such nodes.
//
// Calls run concurrently, even for the same key. Each begins under a valid hold, which
// node.OwnershipOf or pool.FromContext returns. Write through that hold's Shard, which is fenced.
// The context ends at the caller's deadline, when the caller cancels, when the hold is lost and when
// fn returns. It does not end when a handover begins. The handover waits for fn, for up to
// Config.DrainTimeout. A panic in fn is logged and fails the call.
//
// Handle returns node.ErrConflict if this node already handles the method for the target, and
// node.ErrInvalid, node.ErrTooLarge or node.ErrClosed.
func (m Method[Req, Resp]) Handle(target Target, fn func(ctx context.Context, key string, request Req) (Resp, error)) (remove func(), err error) {
	m.Errors = slices.Clone(m.Errors)
	t, err := resolve(target, m.Name)
	if err == nil {
		err = call.Declared(m.Errors).Check("Method.Errors", call.MaxName, node.ErrTooLarge)
	}
	if err == nil && fn == nil {
		err = fmt.Errorf("%w: fn is nil", node.ErrInvalid)
	}
	if err == nil {
		remove, err = t.Handle(m.Name, m.adapt(t, fn))
	}
	if err != nil {
		return nil, fmt.Errorf("handle %.100q: %w", m.Name, err)
	}
	log := t.Logger().With("method", m.Name)
	codec.WarnOfDropped[Req](m.Codec, log, "request")
	codec.WarnOfDropped[Resp](m.Codec, log, "result")
	return remove, nil
}

// adapt wraps fn in the method's encoding.
func (m Method[Req, Resp]) adapt(t *call.Target, fn func(context.Context, string, Req) (Resp, error)) call.Func {
	return func(ctx context.Context, q call.Request, reply *wire.CallReply) {
		request, err := codec.Decode[Req](m.Codec, q.Body)
		if err != nil {
			reply.Status, reply.Body = wire.CallReply_BAD_REQUEST, []byte(err.Error())
			return
		}
		if call.Interrupted(ctx) { // Decoding takes time.
			reply.Status = wire.CallReply_NOT_OWNER
			return
		}
		ctx, span := traceHandler(extract(ctx, m.Propagator, q.Metadata), t, q)
		err = errNoReturn
		defer span.End(&err)
		result, err := fn(ctx, q.Key, request)
		err = base.UsableError(err)
		if encoded, ok := err.(call.EncodedError); ok {
			err = encoded.Err
		} else if err != nil {
			encodeError(err, m.Errors, reply)
			return
		}
		switch body, err := codec.Encode(m.Codec, &result); {
		case err != nil:
			reply.Status, reply.Body = wire.CallReply_BAD_RESULT, fmt.Appendf(nil, "cannot be encoded: %v", err)
		case len(body) > call.MaxBody:
			reply.Status, reply.Body = wire.CallReply_BAD_RESULT, fmt.Appendf(nil, "has %d bytes, at most %d are allowed", len(body), call.MaxBody)
		default:
			reply.Status, reply.Body = wire.CallReply_OK, body
		}
	}
}

// Call runs the method's handler on the node that holds the key, which has up to 1024 bytes. The
// handler runs at most once, unless the method is idempotent. While no node can run the handler,
// Call waits until ctx ends. Without a deadline, a call gets Config.RequestTimeout. If this node
// cannot reach the owner, a third node relays the call.
//
// A call has one of three outcomes:
//
//   - Unknown, if the error matches node.ErrUnknown. The handler may have run, or may still run.
//     That includes a handler that returned node.ErrUnknown, or that returned an undeclared error
//     after its context had ended.
//   - Done, if the error is nil or wraps an [*Error]. The handler has run.
//   - Not done otherwise. The handler has not run and will not. The error matches node.ErrNoQuorum,
//     node.ErrOverloaded, node.ErrInvalid, node.ErrTooLarge or node.ErrClosed. If the owner lacks the
//     method, it also matches [ErrNoHandler].
//
// A handler may make calls with its context. Such a call does not wait for a handover, and fails
// with [ErrDraining] instead. Return that error and list it in Method.Errors, so that the first caller
// can try again. Give such calls a deadline below Config.DrainTimeout.
//
// On the owner, the handler runs in the caller's goroutine. Call then returns only when the handler
// does, even after ctx has ended.
func (m Method[Req, Resp]) Call(ctx context.Context, target Target, key string, request Req) (result Resp, err error) {
	t, err := resolve(target, m.Name)
	if err != nil {
		return result, fmt.Errorf("call %.100q: %w", m.Name, err)
	}
	if err := t.RefuseInFlood(ctx, m.Name, key); err != nil {
		return result, err
	}
	return m.call(ctx, t, key, request)
}

func (m *Method[Req, Resp]) call(ctx context.Context, t *call.Target, key string, request Req) (result Resp, _ error) {
	q, err := m.newRequest(ctx, key, request)
	if err != nil {
		return result, fmt.Errorf("call %.100q: %w", m.Name, err)
	}
	span := t.Observe(ctx, m.Name, key)
	trace := traceCall(ctx, t, &q)
	reply, err := t.Call(ctx, q)
	if err == nil {
		result, err = m.resultOf(reply)
	}
	if admission.IsRefusal(err) {
		err = admission.Wrap(m.Name, key, err)
	} else if err != nil {
		err = fmt.Errorf("call %q for key %q: %w", m.Name, key, err)
	}
	observed := err
	if reply.GetStatus() == wire.CallReply_FAILED {
		observed = base.HandlerError{Err: err}
	}
	trace.End(&observed)
	span.End(&observed)
	return result, err
}

func (m Method[Req, Resp]) newRequest(ctx context.Context, key string, request Req) (q call.Request, err error) {
	q = call.Request{Method: m.Name, Key: key, Idempotent: m.Idempotent}
	if len(key) > call.MaxKey {
		return q, fmt.Errorf("%w: the key has %d bytes, at most %d are allowed", node.ErrTooLarge, len(key), call.MaxKey)
	}
	q.Body, err = codec.Encode(m.Codec, &request)
	if err != nil {
		return q, fmt.Errorf("%w: %w: cannot encode the request: %w", node.ErrInvalid, node.ErrBadValue, err)
	}
	if len(q.Body) > call.MaxBody {
		return q, fmt.Errorf("%w: the request has %d bytes, at most %d are allowed", node.ErrTooLarge, len(q.Body), call.MaxBody)
	}
	q.Metadata, err = inject(ctx, m.Propagator)
	return q, err
}

func (m Method[Req, Resp]) resultOf(reply *wire.CallReply) (zero Resp, _ error) {
	if reply.GetStatus() != wire.CallReply_OK {
		return zero, decodeError(reply, m.Errors)
	}
	result, err := codec.Decode[Resp](m.Codec, reply.GetBody())
	if err != nil {
		return zero, badResult("cannot be decoded: " + err.Error())
	}
	return result, nil
}

// resolve checks the arguments that Handle and Call have in common.
func resolve(target Target, name string) (*call.Target, error) {
	switch {
	case name == "" || !utf8.ValidString(name):
		return nil, fmt.Errorf("%w: Method.Name: give 1 to %d bytes of UTF-8", node.ErrInvalid, call.MaxName)
	case len(name) > call.MaxName:
		return nil, fmt.Errorf("%w: Method.Name has %d bytes, at most %d are allowed", node.ErrTooLarge, len(name), call.MaxName)
	case target == nil || target.CallTarget() == nil:
		return nil, fmt.Errorf("%w: the target is nil", node.ErrInvalid)
	}
	return (*call.Target)(target.CallTarget()), nil
}
