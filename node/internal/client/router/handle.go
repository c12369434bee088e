package router

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Handle handles q if this node owns the shard. Otherwise it relays q to the likely owner, if q
// permits that.
func (r *Router) Handle(ctx context.Context, q *wire.OwnerRequest) *wire.OwnerReply {
	o := r.Local.Serving()
	if o == nil {
		if !q.GetRelay() {
			return notOwner(r.Likely())
		}
		reply := notOwner(r.rt.ID.Node)
		owner := r.passOn(ctx, q.GetLastRelay(), func(node string, relay bool) (served bool, hint string) {
			q.Relay, q.LastRelay = relay, relay
			reply = r.sendTo(ctx, node, q)
			return reply.GetOutcome() != wire.Outcome_NOT_OWNER && reply.GetOutcome() != wire.Outcome_UNKNOWN, reply.GetHint()
		})
		if reply.GetOutcome() == wire.Outcome_DONE {
			reply.Hint = owner
		}
		return reply
	}
	hint := "" // the node that the caller may contact directly from now on
	if q.GetRelay() {
		hint = r.rt.ID.Node
	}
	if op := q.GetOp(); op != nil {
		if q.GetAsksVoters() {
			op = o.Timers.WithPromises(op)
		}
		reply := r.commitOp(ctx, o, op)
		if reply.GetOutcome() == wire.Outcome_DONE {
			reply.Hint = hint
		}
		return reply
	}
	if o.HoldsAlarms(q.GetListRecords()) {
		return &wire.OwnerReply{Outcome: wire.Outcome_OVERLOADED} // Every release tries again later.
	}
	reply := &wire.OwnerReply{Outcome: wire.Outcome_DONE, Hint: hint}
	if !o.Query(ctx, q, reply) {
		return notOwner(r.Likely())
	}
	return reply
}

func notOwner(hint string) *wire.OwnerReply {
	return &wire.OwnerReply{Outcome: wire.Outcome_NOT_OWNER, Hint: hint}
}

// commitOp commits an operation through an ownership that was just seen serving. The wait ends with
// the ownership, even if the commit loop is blocked on the disk.
func (r *Router) commitOp(ctx context.Context, o *shard.Ownership, op *fsmpb.Op) *wire.OwnerReply {
	if o.LacksSpaceFor(op) {
		return &wire.OwnerReply{Outcome: wire.Outcome_NO_SPACE}
	}
	res, err := o.Commit(ctx, op)
	return r.replyTo(o, op, res, err)
}

// replyTo converts the outcome of a submitted operation into a reply.
func (r *Router) replyTo(o *shard.Ownership, op *fsmpb.Op, res *fsmpb.Result, err error) *wire.OwnerReply {
	switch {
	case err == nil:
		return &wire.OwnerReply{Outcome: wire.Outcome_DONE, Answer: &wire.OwnerReply_Result{Result: res}, Behind: o.Waiters.BlockerOf(op, res)}
	case errors.Is(err, commit.ErrMaybe):
		return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN}
	case errors.Is(err, commit.ErrFull):
		return &wire.OwnerReply{Outcome: wire.Outcome_OVERLOADED}
	default:
		return notOwner(r.Likely())
	}
}

// ReadLocal reads from the local state. It succeeds only if the lease is still valid after the
// read, which proves that no other owner can have changed anything.
//
// If the read belongs to an update, updater is this node. The read then fails during another node's turn.
func (r *Router) ReadLocal(key, updater string) (rec fsm.Record, found, ok bool) {
	o := r.Local.LastOwnership() // The lease is checked after the read.
	if o == nil || o.Leaving() {
		return fsm.Record{}, false, false
	}
	if updater != "" && o.Waiters.Turns.Delay(key, updater) > 0 {
		return fsm.Record{}, false, false
	}
	m := o.Machine()
	// A local watch has delivered a change that another replica applied slightly earlier. The slow
	// path waits for that change.
	if uint64(m.Revision()) < r.seenRevision.Load() {
		return fsm.Record{}, false, false
	}
	rec, err := m.Get([]byte(key))
	if err != nil && !errors.Is(err, fsm.ErrNotFound) {
		return fsm.Record{}, false, false
	}
	if !o.Good() {
		return fsm.Record{}, false, false
	}
	return rec, err == nil, true
}
