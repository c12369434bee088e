package router

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Reply is an owner's reply to a committed operation.
type Reply struct {
	Result  *fsmpb.Result
	Blocker *wire.LockParty // the blocking holder, for error messages and admission
}

// Commit commits op through the shard's owner, local or remote. Retries are safe, because op either
// carries a session and sequence number or is idempotent.
//
// After ErrNoQuorum, ErrNoSpace or ErrNoSession, the operation was not done. After ErrUnknown it
// may have been. The call can also fail with ErrClosed.
func (r *Router) Commit(ctx context.Context, what string, op *fsmpb.Op) (*fsmpb.Result, error) {
	reply, _, err := r.CommitWithin(ctx, r.rt.AttemptTimeout(), what, op)
	return reply.Result, err
}

// CommitWithin commits op through the shard's owner and returns the whole reply. The first attempts
// have the given timeout. The boolean result reports that the reply may be the stored result of an
// earlier attempt instead of a fresh one.
func (r *Router) CommitWithin(ctx context.Context, limit time.Duration, what string, op *fsmpb.Op) (reply Reply, repeated bool, err error) {
	reply, err = r.commitHere(ctx, op)
	if err != nil {
		var x *wire.OwnerReply
		q := &wire.OwnerRequest{Ask: &wire.OwnerRequest_Op{Op: op}, AsksVoters: op.GetOpenSession() != nil}
		x, repeated, err = r.callOwnerWithTimeout(ctx, limit, what, q, errors.Is(err, commit.ErrMaybe))
		if err != nil {
			return Reply{}, repeated, err
		}
		reply = Reply{x.GetResult(), x.GetBehind()}
	}
	switch reply.Result.GetStatus() {
	case fsmpb.Result_NO_SESSION:
		if repeated {
			return Reply{}, repeated, fmt.Errorf("%s: %w", what, base.ErrSessionEnded)
		}
		return Reply{}, repeated, fmt.Errorf("%s: %w", what, base.ErrNoSession)
	case fsmpb.Result_BELOW:
		return Reply{}, repeated, fmt.Errorf("%s: %w: its result is no longer kept", what, base.ErrUnknown)
	}
	return reply, repeated, nil
}

// commitHere is the fast path for a first attempt when this node owns the shard and is healthy. It
// builds no messages. Its errors are those of submitting an operation to the ownership.
func (r *Router) commitHere(ctx context.Context, op *fsmpb.Op) (Reply, error) {
	o := r.Local.Serving()
	if o == nil || ctx.Err() != nil || o.LacksSpaceFor(op) {
		return Reply{}, commit.ErrNotOwner
	}
	res, err := o.Commit(ctx, o.Timers.WithPromises(op))
	if err != nil {
		return Reply{}, err
	}
	r.Served(r.rt.ID.Node, false, "")
	return Reply{res, o.Waiters.BlockerOf(op, res)}, nil
}
