package call

import (
	"context"
	"errors"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/admission"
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
	if outer, _ := ctx.Value(enclosingKey{}).(enclosing); outer.isCall {
		return nil, nil
	}
	ticket, err := queue.Enter(ctx, c)
	switch {
	case err == nil, ctx.Err() == nil, admission.IsRefusal(err) && context.Cause(ctx) == ctx.Err():
		return ticket, err
	case errors.Is(err, base.ErrOverloaded): // gaveUp leaves out a cause that is another call's outcome.
		return nil, t.gaveUp(ctx, base.ErrOverloaded, nil)
	}
	return nil, t.gaveUp(ctx, base.ErrNoQuorum, nil)
}

// firstAttempt sends a request to the likely holder, once the node has room. Package retry paces the
// later attempts.
func (t *Target) firstAttempt(ctx context.Context, q Request) (r result) {
	if !strings.HasPrefix(q.Method, EntityMethods) {
		ticket, err := t.Admit(ctx, t.service.queue, t.AdmissionOf(q))
		if err != nil {
			return result{err: err, kind: rejected}
		}
		defer func() { ticket.Leave(r.err == nil) }()
	}
	return t.attempt(ctx, t.route.Likely(q.Key), q, false)
}
