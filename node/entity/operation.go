package entity

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/codec"
	"github.com/oarlock/oarlock/node/internal/client/admission"
)

// An Operation is a function from Req to Resp that runs on an entity. [Define] creates it. It is
// safe for concurrent use.
type Operation[Req, Resp any] struct {
	kind *kind
	name string
}

// operation is the holder's side of an Operation.
type operation struct {
	run handler
	counters
}

// Define adds an operation to a kind, before or after [Kind.Serve] has begun. A node that only calls
// may pass nil for fn. Define panics if the name is already defined, or is not 1 to 128 bytes of
// printable text without a slash.
//
// The context of fn is that of a handler of package call. Calls that fn makes must use it, so that
// cycles are detected and handovers are not stalled. fn may run more than once for a call, and may
// see changes of earlier calls that then fail to commit. Only the last run has an effect on the
// entity, and only its answer reaches the caller.
func Define[S, Req, Resp any](k *Kind[S], name string, fn func(ctx context.Context, e *Entity[S], request Req) (Resp, error)) *Operation[Req, Resp] {
	if err := checkName(name); err != nil {
		panic(fmt.Sprintf("entity.Define %.128q: %v", name, err))
	}
	if fn != nil {
		if _, taken := k.kind.operations.LoadOrStore(name, &operation{run: adapt(k, fn)}); taken {
			panic(fmt.Sprintf("entity.Define: kind %q already has the operation %q", k.Name(), name))
		}
	}
	log := k.kind.log.With("operation", name)
	codec.WarnOfDropped[Req](k.kind.opts.Codec, log, "request")
	codec.WarnOfDropped[Resp](k.kind.opts.Codec, log, "result")
	return &Operation[Req, Resp]{kind: k.kind, name: name}
}

func adapt[S, Req, Resp any](k *Kind[S], fn func(context.Context, *Entity[S], Req) (Resp, error)) handler {
	return func(ctx context.Context, inv *invocation, body []byte) (encoded []byte, err error) {
		request, err := codec.Decode[Req](k.kind.opts.Codec, body)
		if err != nil {
			return nil, fmt.Errorf("%w: cannot decode the request: %v", node.ErrInvalid, err)
		}
		err = k.withState(inv, func(e *Entity[S]) error {
			result, err := fn(ctx, e, request)
			if err != nil {
				return err
			}
			encoded, err = codec.Encode(k.kind.opts.Codec, &result)
			if err != nil {
				return fmt.Errorf("%w: cannot encode the result: %v", node.ErrBadValue, err)
			}
			return checkSize("result", len(encoded), MaxResult)
		})
		return encoded, err
	}
}

// Call runs the operation on the entity with the given key, and retries across crashes and handovers
// until ctx ends, for at most 2 minutes. Without a deadline, it gets Config.RequestTimeout. The call
// takes effect at most once:
//
//   - If the error is nil, the call has taken effect.
//   - If the error matches node.ErrUnknown, the call may have taken effect, or may still do so. Use
//     [Operation.CallWithID] if you need to repeat such a call.
//   - If the error wraps a *call.Error, the handler has failed, and the entity is unchanged. The error
//     matches its causes among [Options.Errors], [ErrCycle], call.ErrPanic, node.ErrTooLarge and
//     node.ErrBadValue.
//   - After any other error, the entity is unchanged too. Those are the errors of call.Method.Call,
//     [ErrCycle], node.ErrNoSpace, and node.ErrBadValue for state that the holder cannot decode.
//     node.ErrOverloaded also means that the key is too busy to answer before the deadline, or that its
//     holder pauses it because calls to it have crashed that process.
//
// On the holder, the handler runs in the caller's goroutine, and Call does not return before it does.
func (o *Operation[Req, Resp]) Call(ctx context.Context, key string, request Req) (Resp, error) {
	result, err := o.call(ctx, key, nil, request)
	return result, o.wrap(key, err)
}

// CallWithID is like [Operation.Call], with an idempotency key of 1 to [MaxKey] bytes. For
// [Options.KeepResults], all calls of this operation with the same key and id get the first call's
// answer, from any node and whatever their requests are. Do not use an id again for a later event:
// [Entity.CallID] would repeat, and so may the IDs of the alarms and messages that follow.
//
// That answer may be the handler's error. To report a failure that is worth a retry, a handler
// returns an error that wraps node.ErrUnknown. Such an error is not recorded, even if it also wraps a
// declared error. Neither is an error that wraps a failure of the cluster, the error of a context, or
// the error of an inner call that got no answer.
func (o *Operation[Req, Resp]) CallWithID(ctx context.Context, key, id string, request Req) (result Resp, err error) {
	err = checkKey("idempotency key", id)
	if err == nil {
		result, err = o.call(ctx, key, []byte(id), request)
	}
	return result, o.wrap(key, err)
}

// Send has the operation run later on the entity with the given key, and drops its result. ctx must be
// the context of a running handler or alarm, of any kind in the same cluster. The message commits
// with that handler's changes, or not at all. Send blocks only while a new holder reads its backlog.
//
// A message takes effect once, after an outage of any length, and after the earlier messages from the
// same sender to the same receiver. If the operation fails, the message is retried until it succeeds
// or an operator calls [Discard]. The handler can give up by the count in [Entity.Message].
//
// After an error nothing is sent, and the handler should return the error. It matches
// node.ErrOverloaded if the backlog is full,
// node.ErrTooLarge, node.ErrBadValue or the error of ctx. Outside a handler it is node.ErrInvalid.
func (o *Operation[Req, Resp]) Send(ctx context.Context, key string, request Req) error {
	body, err := o.encode(key, request)
	if err == nil {
		err = send(ctx, &pb.Message{Kind: o.kind.name, Key: []byte(key), Operation: o.name, Body: body})
	}
	if err != nil {
		return fmt.Errorf("send %w", o.wrap(key, err))
	}
	return nil
}

func (o *Operation[Req, Resp]) encode(key string, request Req) ([]byte, error) {
	if err := checkKey("key", key); err != nil {
		return nil, err
	}
	body, err := codec.Encode(o.kind.opts.Codec, &request)
	if err != nil {
		return nil, fmt.Errorf("%w: %w: cannot encode the request: %w", node.ErrInvalid, node.ErrBadValue, err)
	}
	return body, nil
}

func (o *Operation[Req, Resp]) call(ctx context.Context, key string, id []byte, request Req) (zero Resp, _ error) {
	body, err := o.encode(key, request)
	if err != nil {
		return zero, err
	}
	body, err = o.kind.call(ctx, key, &pb.Request{Operation: o.name, Body: body, IdempotencyKey: id})
	if err != nil {
		return zero, err
	}
	result, err := codec.Decode[Resp](o.kind.opts.Codec, body)
	if err != nil {
		// Every other error would tell the caller that the entity is unchanged.
		return zero, fmt.Errorf("%w: %w: the call took effect, but its result cannot be decoded: %w", node.ErrUnknown, node.ErrBadValue, err)
	}
	return result, nil
}

func (o *Operation[Req, Resp]) wrap(key string, err error) error {
	if admission.IsRefusal(err) {
		return admission.Wrap("call entity", key, err)
	}
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s on %s %.128q: %w", o.name, o.kind.name, key, err)
}
