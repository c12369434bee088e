package call

import (
	"context"
	"errors"
	"runtime"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/admission"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// EntityMethods is the prefix of the methods of package entity, which calls Admit itself.
const EntityMethods = "oarlock/entity/"

// AdmissionOf describes a request for Admit.
func (t *Target) AdmissionOf(q Request) admission.Call {
	lane := admission.HandlerLane(q.Method, t.route.Group(q.Key))
	return admission.Call{Lane: lane, Cost: admission.CostOf(len(q.Body)), KeyHash: xxhash.Sum64String(q.Key)}
}

// Admit waits until the queue has room for a request. A handler's calls are exempt, because they
// continue admitted work, and their handler may be what the queue waits for.
func (t *Target) Admit(ctx context.Context, queue *admission.Queue, c admission.Call) (*admission.Ticket, error) {
	outer, _ := ctx.Value(enclosingKey{}).(enclosing)
	if outer.isCall {
		return nil, nil
	}
	c.Urgent = outer.draining // The calls ahead may wait for the handover, which waits for this call.
	ticket, err := queue.Enter(ctx, c)
	switch {
	case err == nil, ctx.Err() == nil, admission.IsRefusal(err) && context.Cause(ctx) == ctx.Err():
		return ticket, err
	case errors.Is(err, base.ErrOverloaded): // gaveUp leaves out a cause that is another call's outcome.
		return nil, t.gaveUp(ctx, base.ErrOverloaded, nil)
	}
	return nil, t.gaveUp(ctx, base.ErrNoQuorum, nil)
}

// RefuseInFlood returns the error of a call that a flood would make Call refuse, or nil. Encoding the
// request would cost more than the refusal.
func (t *Target) RefuseInFlood(ctx context.Context, method, key string) error {
	queue := t.service.queue
	if !queue.CrowdedByFlood() || !queue.Floods(ctx, t.AdmissionOf(Request{Method: method, Key: key})) {
		return nil
	}
	if outer, _ := ctx.Value(enclosingKey{}).(enclosing); outer.isCall || t.Observers().Tracing() {
		return nil
	}
	if t.closed() != nil || ctx.Err() != nil || len(key) > MaxKey { // These have errors of their own.
		return nil
	}
	span := t.Observe(ctx, method, key)
	err := admission.Wrap(method, key, queue.Refuse(ctx))
	span.End(&err)
	return err
}

// Reserve counts a request toward the node's fixed limits until Release, while it waits in Admit.
func (t *Target) Reserve(q Request) error { return t.service.admit(q) }

// Release ends a successful Reserve.
func (t *Target) Release(q Request) { t.service.dismiss(q) }

// deliver sends a request to the holder of its key, once the node has room.
func (t *Target) deliver(ctx context.Context, q Request) (reply *wire.CallReply, _ error) {
	if !strings.HasPrefix(q.Method, EntityMethods) {
		ticket, err := t.Admit(ctx, t.service.queue, t.AdmissionOf(q))
		if err != nil {
			return nil, err
		}
		defer func() { ticket.Leave(reply != nil) }()
		if t.service.queue.Crowded() && t.route.Likely(q.Key) == t.service.rt.ID.Node {
			runtime.Gosched()
		}
	}
	first := t.attempt(ctx, t.route.Likely(q.Key), q, false)
	return t.finish(ctx, q, first)
}
