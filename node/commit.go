package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// opReply is what an owner says of an operation that was committed.
type opReply struct {
	result *fsmpb.Result
	behind *wire.LockParty // see ownership.behind
}

// call has op committed by the shard's owner, wherever it is. Repeating is safe: op carries (session, seq), or does the same
// twice. Errors: ErrNoQuorum, ErrNoSpace: not done; ErrUnknown; errNoSession: not done; ErrClosed.
func (g *group) call(ctx context.Context, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	reply, _, err := g.callFor(ctx, g.n.attemptTime(), what, op)
	return reply.result, err
}

// callFor is call for the whole reply, see askWithin for limit. repeated says that this may be what is remembered of an attempt before, and not what was done now.
func (g *group) callFor(ctx context.Context, limit time.Duration, what string, op *fsmpb.Op) (reply opReply, repeated bool, err error) {
	reply, err = g.callHere(ctx, op)
	if err != nil {
		var r *wire.OwnerReply
		r, repeated, err = g.askWithin(ctx, limit, what, &wire.OwnerRequest{Ask: &wire.OwnerRequest_Op{Op: op}}, errors.Is(err, errMaybe))
		if err != nil {
			return opReply{}, repeated, err
		}
		reply = opReply{r.GetResult(), r.GetBehind()}
	}
	switch reply.result.GetStatus() {
	case fsmpb.Result_NO_SESSION:
		if repeated {
			return opReply{}, repeated, fmt.Errorf("%s: %w", what, errEnded)
		}
		return opReply{}, repeated, fmt.Errorf("%s: %w", what, errNoSession)
	case fsmpb.Result_BELOW:
		return opReply{}, repeated, fmt.Errorf("%s: %w: its result is no longer kept", what, ErrUnknown)
	}
	return reply, repeated, nil
}

// callHere is a first attempt that makes no messages, for where this node owns the shard and all is well. Errors are those of ownership.submit.
func (g *group) callHere(ctx context.Context, op *fsmpb.Op) (opReply, error) {
	o := g.serving()
	if o == nil || ctx.Err() != nil || o.noSpace(op) {
		return opReply{}, errNotOwner
	}
	res, err := o.enqueue(ctx, o.done, op)
	if err != nil {
		return opReply{}, err
	}
	g.served(g.n.ID(), false, "")
	return opReply{res, o.behind(op, res)}, nil
}
