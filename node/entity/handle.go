package entity

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	delivery "github.com/oarlock/oarlock/node/internal/call"
)

const (
	// A result gets a record of its own if the results in the entity's record would exceed this size.
	maxInlineResults = 16 << 10
	// A separate record saves little for a tiny result, so such results have a higher limit.
	tinyResult, maxTinyResults = 32, 128 << 10
	// maxResultTable keeps the entity's record, with its state, below the size limit of a value.
	maxResultTable = 400 << 10
)

// handle is the handler of the kind's method.
func (s *server) handle(ctx context.Context, key string, body []byte) ([]byte, error) {
	q := &pb.Request{}
	if err := q.UnmarshalVT(body); err != nil {
		return nil, err
	}
	q.Uncertain = q.Uncertain || delivery.Retried(ctx)
	found, _ := s.operations.Load(q.Operation)
	op, _ := found.(*operation)
	reply := s.answer(ctx, key, op, q)
	if op != nil {
		op.count(reply.Status)
	}
	// The entity's record may share the reply, so the flag is set on a copy.
	return (&pb.Reply{Status: reply.Status, Body: reply.Body, Matches: reply.Matches, Codes: reply.Codes, Uncertain: q.Uncertain}).MarshalVT()
}

func (s *server) answer(ctx context.Context, key string, op *operation, q *pb.Request) (reply *pb.Reply) {
	t := s.tenureOf(ctx)
	if t == nil || !t.running.Enter() {
		return notDone(errMoving)
	}
	defer t.running.Leave()
	err := t.execute(ctx, key, len(q.Body), func(a *activation) (apply change, err error) {
		if reply, err = a.recall(ctx, q); reply != nil || err != nil {
			return nil, err
		}
		reply, apply, err = a.runCall(ctx, op, q)
		return apply, err
	})
	if errors.Is(err, node.ErrUnknown) {
		return errorReply(pb.Reply_UNKNOWN, err)
	} else if err != nil {
		return notDone(err)
	}
	return reply
}

// recall returns the recorded result of a call, or nil if there is none.
func (a *activation) recall(ctx context.Context, q *pb.Request) (*pb.Reply, error) {
	if len(q.IdempotencyKey) > 0 {
		return a.separateResult(ctx, q)
	}
	a.mu.Lock()
	lane, abandoned := findResult(a.record, q)
	a.mu.Unlock()
	if !abandoned && (lane == nil || lane.Reply != nil) {
		return lane.GetReply(), nil
	}
	reply, err := a.separateResult(ctx, q)
	if reply == nil && err == nil {
		err = fmt.Errorf("%w: the call's result is no longer kept", node.ErrUnknown)
	}
	return reply, err
}

// separateResult looks for a result's own record in the uncommitted batches, and then in the shard.
func (a *activation) separateResult(ctx context.Context, q *pb.Request) (*pb.Reply, error) {
	name, reply := a.resultName(q), &pb.Reply{}
	if value := a.pendingResult(name); value != nil {
		return reply, unmarshalStored(node.Record{Key: name, Value: value}, reply)
	}
	if revision, err := readStored(ctx, a.t.shard, name, reply); revision == 0 || err != nil {
		return nil, err
	}
	return reply, nil
}

func (a *activation) resultName(q *pb.Request) string {
	return a.t.keys.Result(callID(a.t.name, a.cell.key, q), a.cell.key)
}

func (a *activation) pendingResult(name string) []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, b := range []*batch{a.writing, a.open} {
		for i := 0; b != nil && i < len(b.results); i++ {
			if b.results[i].Key == name {
				return b.results[i].Value
			}
		}
	}
	return nil
}

// runCall runs the handler of a call that has no recorded result.
func (a *activation) runCall(ctx context.Context, op *operation, q *pb.Request) (*pb.Reply, change, error) {
	t := a.t
	switch {
	case op == nil:
		return nil, nil, fmt.Errorf("%w: node %s has not defined the operation", call.ErrNoHandler, t.n.Name())
	case ctx.Err() != nil: // The call has waited too long for its turn.
		return nil, nil, errQueued
	}
	inv, _ := a.newInvocation()
	inv.request = q
	state, alarm := inv.state, inv.alarm
	result, err := t.invoke(ctx, op.run, inv)
	reply := &pb.Reply{Status: pb.Reply_OK, Body: result}
	switch {
	case !inv.started:
		return notDone(err), nil, nil
	case t.interrupted(ctx, err):
		return nil, nil, errInterrupted
	case err != nil:
		reply, inv.state, inv.alarm = failure(err, t.opts.Errors), state, alarm
	}
	// If another attempt of the call may still arrive, even an answer that changed nothing is
	// recorded. That attempt could otherwise succeed after the caller was told of a failure.
	repeatable := q.Uncertain || len(q.IdempotencyKey) > 0
	if reply.Status == pb.Reply_REFUSED || inv.state == state && inv.alarm == alarm && !repeatable {
		return reply, nil, nil
	}
	table := a.pruneResults(q)
	if table > maxResultTable {
		return nil, nil, fmt.Errorf("%w: the entity keeps too many results for its callers of the last %v", node.ErrOverloaded, resultLifetime)
	}
	return reply, func(r *pb.Record, b *batch) {
		r.State = inv.state
		setAlarm(r, inv.alarm)
		a.recordResultLocked(b, q, reply, table)
	}, nil
}

// pruneResults drops the results that no caller needs, and returns the approximate size of the rest.
func (a *activation) pruneResults(q *pb.Request) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	expireResults(a.record, a.t.id, a.t.clock())
	if c := callerIn(a.record, q.Caller); c != nil {
		raiseFloor(c, q.Floor)
	}
	return a.record.SizeVT() - a.record.State.SizeVT()
}

func (a *activation) recordResultLocked(b *batch, q *pb.Request, reply *pb.Reply, table int) {
	size, keep := reply.SizeVT(), resultLifetime
	switch {
	case len(q.IdempotencyKey) > 0:
		keep = a.t.opts.KeepResults
	case size <= tinyResult && table <= maxTinyResults || table+size <= maxInlineResults:
		addResult(a.record, q, reply, a.t.clock())
		return
	default:
		addResult(a.record, q, nil, a.t.clock())
	}
	b.results = append(b.results, node.PutOp(a.resultName(q), marshalStored(reply), &node.PutOptions{TTL: keep}))
	b.resultBytes += size
}
