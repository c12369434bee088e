package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// The pauses after a message has failed. After a failure of the cluster, those of a call apply.
const (
	minMessageBackoff = 250 * time.Millisecond
	maxMessageBackoff = 30 * time.Second
)

const (
	// maxWaitingPause limits the backoff of the pairs that wait for a backup or for other pairs.
	maxWaitingPause = 5 * time.Second
	// undeliverableAfter is how long a pair may fail to reach its receiver before that is reported.
	undeliverableAfter = 30 * time.Second
)

// A rejection is a failure that a prompt retry is unlikely to cure.
type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

// attempt delivers the pair's next messages, and arranges for the following attempt.
func (p *pair) attempt() {
	t, next, done := p.outbox.t, p.next(), 0
	if len(next) == 0 { // The ownership has ended.
		return
	}
	p.discarded.Store(false)
	if p.stalled.IsZero() {
		p.stalled = time.Now()
	}
	// The deferred function sees this error if a local handler calls runtime.Goexit.
	var err error = rejection{errInterrupted}
	defer func() {
		if done > 0 {
			p.pause, p.stalled = 0, time.Time{}
			if p.verify.Load() {
				t.problems.clear(p.problem(finding.EntityFailing, failingMessage))
				t.problems.clear(p.problem(finding.EntityBacklog, undeliverable))
			}
		}
		if err != nil && t.life.Err() == nil {
			p.fail(next[done], err)
		}
		p.advance(done)
	}()
	ctx, cancel := context.WithTimeout(t.life, min(bridge.Allow(t.n, t.opts.AlarmTimeout), maxCallTime))
	defer cancel()
	done, err = p.deliver(ctx, next)
}

// deliver returns how many of the messages need no further attempt. An error belongs to the next one.
func (p *pair) deliver(ctx context.Context, next []*queuedMessage) (done int, _ error) {
	t := p.outbox.t
	if gone, err := p.countGone(ctx, next); gone > 0 || err != nil {
		return gone, err
	}
	target, err := t.dispatcher.targetOf(ctx, p.to.kind)
	err = cmp.Or(err, t.hold.Check())
	if err != nil {
		return 0, err
	}
	q, shard := &pb.Request{Verify: p.verify.Load(), Messages: messagesOf(next)}, target.Shard(p.to.key)
	release, err := t.shared.outgoing.take(q, shard.ID(), outgoingBudget)
	if err != nil {
		return 0, err
	}
	defer release()
	g := &progress{pair: p, shard: shard, messages: q.Messages}
	reply, err := g.exchange(ctx, target, q)
	if err != nil {
		known := g.readReceipts(t.life) == nil
		if known && errors.Is(err, node.ErrUnknown) && timeLeft(ctx) <= 0 { // The handler may hang.
			err = rejection{err}
		}
	} else {
		g.advanceTo(min(int(reply.Delivered), len(next)))
		if mayBlameWrongly(reply, next[0]) {
			// If the receipts cannot be read, the reply's count of delivered messages is used.
			_ = g.readReceipts(ctx)
		}
		// The reply's status concerns the first message that it does not count as delivered. Ignore the
		// status if receipts have shown that this message is done too.
		if g.done == int(reply.Delivered) {
			err = failureOf(reply)
		}
	}
	if g.done == len(next) {
		return g.done, nil
	}
	return g.done, err
}

// mayBlameWrongly reports whether a reply's error would be stored with the first message, although its
// handler has not failed. That message may have taken effect, as when only a later write has failed.
func mayBlameWrongly(reply *pb.Reply, first *queuedMessage) bool {
	if reply.Delivered > 0 || reply.Status == pb.Reply_FAILED {
		return false
	}
	_, rejected := failureOf(reply).(rejection)
	return rejected || first.needsReason()
}

// needsReason reports whether operators see the message without a reason for its wait.
func (m *queuedMessage) needsReason() bool { return len(m.Error) == 0 && isOverdue(m.Message) }

// failureOf returns the error of the first message that a delivery has not completed, if there is one.
func failureOf(reply *pb.Reply) error {
	if reply.Status == pb.Reply_OK && reply.Delivered > 0 {
		return nil
	}
	err := errorOf(reply, nil)
	refused := reply.Status == pb.Reply_REFUSED && !errors.Is(err, node.ErrOverloaded)
	if refused || reply.Status == pb.Reply_FAILED || errors.Is(err, call.ErrNoHandler) {
		return rejection{err}
	}
	return err
}

// countGone returns how many of the first messages were discarded or have never committed.
func (p *pair) countGone(ctx context.Context, next []*queuedMessage) (int, error) {
	n := p.outbox.t.n
	if next[0].uncertain {
		return p.settle(ctx, next[0])
	} else if !p.verify.Load() {
		return 0, nil
	}
	if gone, err := hasCompleted(ctx, n, next[0].Origin); !gone {
		return 0, err
	}
	gone, _ := haveCompleted(ctx, n, originsOf(messagesOf(next[1:]))) // The next attempt repeats a failed read.
	return 1 + slices.Index(append(gone, false), false), nil
}

// settle finds out whether a message whose write had an unknown outcome has committed. Like
// countGone, it returns 1 if the message needs no delivery, and otherwise 0.
func (p *pair) settle(ctx context.Context, m *queuedMessage) (int, error) {
	t := p.outbox.t
	// Read the sender's record before the message. If the write committed between two reads in the
	// other order, the message would seem both absent and unable to commit, and would be dropped.
	revision, err := readStored(ctx, t.shard, t.keys.State(p.from), &pb.Record{})
	mayCommit := err != nil || revision == m.base
	switch gone, err := hasCompleted(ctx, t.n, m.Origin); {
	case err != nil:
		return 0, err
	case !gone:
		p.outbox.markCommitted(m)
		return 0, nil
	case mayCommit:
		return 0, cmp.Or(t.rewrite(ctx, p.from), node.ErrUnknown)
	}
	return 1, nil
}

// rewrite writes an entity's record unchanged, so that no earlier write can commit any more.
func (t *ownership) rewrite(ctx context.Context, key string) error {
	j, err := t.begin(ctx, key, 0)
	if err != nil {
		return err
	}
	defer j.end()
	return j.execute(nil, func(*activation) (change, error) { return func(*pb.Record, *batch) {}, nil })
}

// fail sets the pause before the next attempt, and reports a failure that an operator should see.
func (p *pair) fail(m *queuedMessage, err error) {
	t := p.outbox.t
	if _, rejected := err.(rejection); !rejected {
		p.postpone(m, err)
		return
	}
	t.messages.failed.Add(1)
	p.pause, p.stalled = syncx.Backoff(p.pause, minMessageBackoff, maxMessageBackoff), time.Time{}
	p.needsRoom.Store(errors.Is(err, errNeedsRoom))
	t.problems.clear(p.problem(finding.EntityBacklog, undeliverable))
	t.problems.noteFailure(p.problem(finding.EntityFailing, failingMessage), base.WorkMessage, 2*maxCallTime)
	t.log.Warn("an entity's message failed and will be retried", "key", p.from, "to_kind", p.to.kind, "to_key", p.to.key, "operation", m.Operation, "err", err)
	m.Failures++
	p.storeError(m, err)
}

// postpone sets the pause before the next attempt, after an error that the message has not caused.
func (p *pair) postpone(m *queuedMessage, err error) {
	t := p.outbox.t
	t.messages.retried.Add(1)
	if errors.Is(err, errPaused) || errors.Is(err, errBehindOthers) {
		p.pause, p.stalled = syncx.Backoff(p.pause, minMessageBackoff, maxWaitingPause), time.Time{}
	} else {
		p.pause = syncx.Backoff(p.pause, minCallPause, maxCallPause)
	}
	if m.uncertain {
		return
	}
	if !p.stalled.IsZero() && time.Since(p.stalled) >= undeliverableAfter {
		p.verify.Store(true)
		t.problems.noteSince(p.problem(finding.EntityBacklog, undeliverable), p.stalled, 2*maxCallTime)
	}
	if m.needsReason() {
		p.storeError(m, err)
	}
}

// storeError records a message's failures for operators and later holders. The write may fail.
func (p *pair) storeError(m *queuedMessage, err error) {
	t, name := p.outbox.t, messageName(m.Origin)
	p.verify.Store(true)
	m.Error = storedError(err)
	_, _ = t.shard.Txn(t.life, node.Txn{If: []node.Cond{node.KeyExists(name)}, Then: []node.Op{node.PutOp(name, marshalStored(m), nil)}})
}

func (p *pair) problem(code finding.Code, format string) problem {
	return problem{ownership: p.outbox.t, key: p.from, what: fmt.Sprintf(format, p.to.kind, p.to.key), code: code}
}

func messagesOf(queued []*queuedMessage) (all []*pb.Message) {
	for _, m := range queued {
		all = append(all, m.Message)
	}
	return all
}

func isOverdue(m *pb.Message) bool { return time.Since(timeOf(m.Origin.GetSent())) > overdueAfter }
