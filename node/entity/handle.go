package entity

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

// handle is the handler of the kind's method.
func (s *server) handle(ctx context.Context, key string, body []byte) ([]byte, error) {
	q := &pb.Request{}
	if err := q.UnmarshalVT(body); err != nil {
		return nil, err
	}
	q.Uncertain = q.Uncertain || delivery.Retried(ctx)
	if len(q.Messages) > 0 {
		return s.receive(base.InBackground(ctx), key, q).MarshalVT()
	}
	op := s.operation(q.Operation)
	reply, err := s.answer(ctx, key, op, q)
	if errors.Is(err, node.ErrUnknown) {
		reply = errorReply(pb.Reply_UNKNOWN, err)
	} else if err != nil {
		reply = notDone(err)
	}
	if op != nil {
		op.count(reply.Status)
	}
	// The entity's record may share the reply, so the flag is set on a copy.
	result, err := (&pb.Reply{Status: reply.Status, Body: reply.Body, Matches: reply.Matches, Codes: reply.Codes, Ran: reply.Ran, Uncertain: q.Uncertain}).MarshalVT()
	if err != nil || reply.Status == pb.Reply_OK || reply.Status == pb.Reply_RETRY { // Retries are routine in a handover.
		return result, err
	}
	return result, delivery.EncodedError{Err: errors.New(string(reply.Body))}
}

// operation returns nil if this node has not defined the operation.
func (k *kind) operation(name string) *operation {
	found, _ := k.operations.Load(name)
	op, _ := found.(*operation)
	return op
}

func (k *kind) errUndefined() error {
	return fmt.Errorf("%w: node %s has not defined the operation", call.ErrNoHandler, k.n.Name())
}

func (s *server) answer(ctx context.Context, key string, op *operation, q *pb.Request) (reply *pb.Reply, _ error) {
	t := s.ownershipOf(ctx)
	if t == nil {
		return nil, errMoving
	}
	j, err := t.begin(ctx, key, len(q.Body))
	if err != nil {
		return nil, err
	}
	defer j.end()
	if err := j.checkCycle(q); err != nil {
		return nil, err
	}
	for err = errUnprepared; err == errUnprepared; {
		reply, err = j.call(op, q)
	}
	return reply, err
}

// call returns the recorded result of a call, or else runs its handler.
func (j *job) call(op *operation, q *pb.Request) (reply *pb.Reply, err error) {
	var l *lookup
	if a := j.cell.active.Load(); a != nil && a.t == j.t && len(q.IdempotencyKey) > 0 {
		l = a.beginLookup(q)
		defer l.end()
		if err := l.read(j.ctx); err != nil {
			return nil, err
		}
	}
	err = j.execute(op, func(a *activation) (apply change, err error) {
		reply, err = a.recall(j.ctx, q, l)
		if reply != nil || err != nil {
			return nil, err
		}
		reply, apply, err = j.runCall(a, op, q)
		return apply, err
	})
	return reply, err
}

// runCall runs the handler of a call that has no recorded result.
func (j *job) runCall(a *activation, op *operation, q *pb.Request) (*pb.Reply, change, error) {
	t := a.t
	switch {
	case op == nil:
		return nil, nil, t.errUndefined()
	case j.ctx.Err() != nil: // The call has waited too long for its turn.
		return nil, nil, errQueued
	}
	inv, _ := a.newInvocation()
	inv.request = q
	state, alarm := inv.state, inv.alarm
	result, err := inv.invoke(j.ctx, op.run)
	reply := &pb.Reply{Status: pb.Reply_OK, Body: result}
	switch {
	case !inv.started:
		return notDone(err), nil, nil
	case j.interrupted(err):
		return nil, nil, errInterrupted
	case err != nil:
		reply, inv.state, inv.alarm, inv.sent = failure(err, t.opts.Errors), state, alarm, nil
	}
	// If another attempt of the call may still arrive, even an answer that changed nothing is
	// recorded. That attempt could otherwise succeed after the caller was told of a failure.
	repeatable := q.Uncertain || len(q.IdempotencyKey) > 0
	unchanged := inv.state == state && inv.alarm == alarm && inv.sent == nil
	if reply.Status == pb.Reply_REFUSED || unchanged && !repeatable {
		return reply, nil, nil
	}
	table := a.pruneResults(q)
	if table > maxResultTable {
		return nil, nil, fmt.Errorf("%w: the entity keeps too many results for its callers of the last %v", node.ErrOverloaded, resultLifetime)
	}
	return reply, func(r *pb.Record, b *batch) {
		inv.apply(r, b)
		a.recordResultLocked(b, q, reply, table)
	}, nil
}
