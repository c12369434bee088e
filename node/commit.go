package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// opReply is an owner's reply to a committed operation.
type opReply struct {
	result *fsmpb.Result
	behind *wire.LockParty // the blocking holder, for error messages only
}

// call commits op through the shard's owner, local or remote. Retries are safe, because op either
// carries a session and sequence number or is idempotent.
//
// After ErrNoQuorum, ErrNoSpace or errNoSession, the operation was not done. After ErrUnknown it
// may have been. The call can also fail with ErrClosed.
func (g *group) call(ctx context.Context, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	reply, _, err := g.callFor(ctx, g.n.attemptTime(), what, op)
	return reply.result, err
}

// callFor commits op through the shard's owner and returns the whole reply. The first attempts have
// the given timeout. The boolean result reports that the reply may be the stored result of an
// earlier attempt instead of a fresh one.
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

// callHere is the fast path for a first attempt when this node owns the shard and is healthy. It
// builds no messages. Its errors are those of submitting an operation to the ownership.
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
