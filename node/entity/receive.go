package entity

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
)

// A reception runs the messages of one delivery. Each message has its own turn, and does not wait for
// the write of the previous message.
type reception struct {
	*job
	messages []*pb.Message
	// completed says which messages have left their outbox. It is nil until the outbox was read.
	completed []bool
	// first is the activation of the first message. The later messages must use it too, so that they
	// fail if that message does.
	first *activation
	slot  *inboxSlot // of the current message in the inbox
}

// receive answers a delivery.
func (s *server) receive(ctx context.Context, key string, q *pb.Request) *pb.Reply {
	done, err := 0, errMoving
	if slices.ContainsFunc(q.Messages, func(m *pb.Message) bool { return m.Origin == nil }) {
		err = fmt.Errorf("%w: a message has no origin", node.ErrInvalid)
	} else if t := s.ownershipOf(ctx); t != nil {
		done, err = t.receive(ctx, key, q)
	}
	reply := &pb.Reply{Status: pb.Reply_OK}
	if _, rejected := err.(rejection); rejected {
		reply = errorReply(pb.Reply_FAILED, err, errNeedsRoom)
	} else if err != nil {
		reply = notDone(err)
	}
	reply.Delivered = uint32(done)
	return reply
}

func (t *ownership) receive(ctx context.Context, key string, q *pb.Request) (done int, _ error) {
	release, err := t.incoming.take(q, t.shard.ID(), incomingBudget)
	if err != nil {
		return 0, err
	}
	defer release()
	if err := t.awaitResume(ctx); err != nil {
		return 0, err
	}
	j, err := t.begin(ctx, key, q.SizeVT())
	if err != nil {
		return 0, err
	}
	defer j.end()
	if !q.Verify && !isOverdue(q.Messages[0]) {
		if done, err := (&reception{job: j, messages: q.Messages}).run(); err != errUnprepared {
			return done, err
		}
	}
	origins := originsOf(q.Messages)
	defer t.pins.pin(origins)()
	completed, err := haveCompleted(j.ctx, t.n, origins)
	if err != nil {
		return 0, err
	}
	return (&reception{job: j, messages: q.Messages, completed: completed}).run()
}

// run returns how many of the messages are done.
func (r *reception) run() (int, error) {
	done, last, err := r.runHandlers()
	if last != nil {
		if err := last.await(r.ctx); err != nil {
			return 0, err
		}
	}
	return done, err
}

// runHandlers returns how many handlers have succeeded, and the write of the last of them. It stops at the
// first failure, and leaves most of the attempt's time to the last handler that it starts.
func (r *reception) runHandlers() (done int, last *batch, _ error) {
	defer func() { r.cell.inbox.leave(r.slot) }()
	for enough := timeLeft(r.ctx) / 10 * 9; done < len(r.messages); done++ {
		if done > 0 && (timeLeft(r.ctx) < enough || r.t.steady.Err() != nil) {
			break
		}
		b, err := r.runOne(done)
		if err != nil {
			return done, last, err
		}
		last = b
	}
	return done, last, nil
}

// runOne gives message i its turn.
func (r *reception) runOne(i int) (*batch, error) {
	if err := r.awaitOtherMessages(r.messages[i]); err != nil {
		return nil, err
	}
	op := r.t.operation(r.messages[i].Operation)
	b, _, err := r.takeTurn(op, func(a *activation) (change, error) { return r.accept(a, op, i) })
	return b, err
}

// awaitOtherMessages waits until the inbox admits m. It gives up while the handler would still have most
// of its time.
func (r *reception) awaitOtherMessages(m *pb.Message) error {
	// The previous message leaves only now. Otherwise a retry would run between any two messages.
	previous := r.slot
	r.slot = r.cell.inbox.enter(m.Failures > 0)
	r.cell.inbox.leave(previous)
	select {
	case <-r.slot.ready:
		return nil
	default:
	}
	select {
	case <-r.slot.ready:
		return nil
	case <-r.t.draining:
		return errMoving
	case <-r.ctx.Done():
		return errQueued
	case <-time.After(timeLeft(r.ctx) / 4):
		return errBehindOthers
	}
}

// accept runs message i, unless it has taken effect before.
func (r *reception) accept(a *activation, op *operation, i int) (change, error) {
	m := r.messages[i]
	r.first = cmp.Or(r.first, a)
	switch found, maybeForgotten, full := a.findReceipt(m.Origin); {
	case a != r.first:
		return nil, errStale
	case found || r.completed != nil && r.completed[i]:
		return nil, nil
	case maybeForgotten && r.completed == nil:
		return nil, errUnprepared
	case full:
		return nil, fmt.Errorf("%w: the entity has too many receipts of recent messages", node.ErrOverloaded)
	case r.t.pause().suspected.Load():
		return nil, errPaused
	case op == nil:
		return nil, r.t.errUndefined()
	case r.ctx.Err() != nil:
		return nil, errQueued
	}
	inv, _ := a.newInvocation()
	inv.id, inv.message, inv.request = m.Id, m, &pb.Request{Body: m.Body, Cause: m.Origin}
	if _, err := inv.invoke(base.InForeground(r.ctx), op.run); r.interrupted(err) && timeLeft(r.ctx) > 0 {
		return nil, errInterrupted
	} else if err != nil && inv.lackedRoom {
		return nil, rejection{base.Mark(err, errNeedsRoom)}
	} else if err != nil {
		return nil, rejection{err}
	}
	return func(record *pb.Record, b *batch) {
		inv.apply(record, b)
		record.Receipts, b.receipts = append(record.Receipts, m.Origin), true
	}, nil
}
