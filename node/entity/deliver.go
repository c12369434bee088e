package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// The pauses after a message has failed. After a failure of the cluster, those of a call apply.
const (
	minMessageBackoff = 250 * time.Millisecond
	maxMessageBackoff = 30 * time.Second
)

// A rejection is a failure that a prompt retry is unlikely to cure.
type rejection struct{ error }

// attempt delivers the pair's next messages, and arranges for the following attempt.
func (p *pair) attempt() {
	t, next, done := p.outbox.t, p.next(), 0
	if len(next) == 0 { // The tenure has ended.
		return
	}
	var err error = rejection{errInterrupted} // This stands if a local handler ends the goroutine.
	defer func() {
		if done > 0 {
			if p.pause = 0; p.verify {
				t.troubles.clear(p.trouble())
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
func (p *pair) deliver(ctx context.Context, next []*parcel) (done int, _ error) {
	t := p.outbox.t
	if gone, err := p.isGone(ctx, next[0]); err != nil {
		return 0, err
	} else if gone {
		return 1, nil
	}
	target, err := t.courier.targetOf(ctx, p.to.kind)
	if err = cmp.Or(err, t.hold.Check()); err != nil {
		return 0, err
	}
	q := &pb.Request{Verify: p.verify}
	for _, m := range next {
		q.Messages = append(q.Messages, m.Message)
	}
	reply, err := exchange(ctx, methodOf(p.to.kind, nil), target, p.to.key, q)
	if err != nil {
		if errors.Is(err, node.ErrUnknown) && ctx.Err() != nil { // The handler may hang.
			err = rejection{err}
		}
		return 0, err
	}
	done = min(int(reply.Delivered), len(next))
	t.messages.ok.Add(uint64(done))
	t.courier.remove(t.shard.ID(), q.Messages[:done])
	if done == len(next) || reply.Status == pb.Reply_OK && done > 0 {
		return done, nil
	}
	err = errorOf(reply, nil)
	if reply.Status == pb.Reply_FAILED || errors.Is(err, call.ErrNoHandler) || reply.Status == pb.Reply_REFUSED && !errors.Is(err, node.ErrOverloaded) {
		err = rejection{err}
	}
	return done, err
}

// isGone reports whether a message has never committed, or was discarded after a failure.
func (p *pair) isGone(ctx context.Context, m *parcel) (bool, error) {
	t := p.outbox.t
	if !m.uncertain && !p.verify {
		return false, nil
	}
	mayCommit := false
	if m.uncertain { // This read must come first.
		revision, err := readStored(ctx, t.shard, t.keys.State(p.from), &pb.Record{})
		mayCommit = err != nil || revision == m.base
	}
	gone, err := hasCompleted(ctx, t.n, m.Origin)
	if gone && mayCommit {
		return false, node.ErrUnknown
	}
	return gone, err
}

// fail sets the pause before the next attempt, and reports a failure that an operator should see.
func (p *pair) fail(m *parcel, err error) {
	t := p.outbox.t
	if _, rejected := err.(rejection); rejected {
		t.messages.failed.Add(1)
		p.pause = syncx.Backoff(p.pause, minMessageBackoff, maxMessageBackoff)
		t.troubles.note(p.trouble(), 2*maxCallTime)
		t.log.Warn("an entity's message failed and will be retried", "key", p.from, "to_kind", p.to.kind, "to_key", p.to.key, "operation", m.Operation, "err", err)
	} else {
		t.messages.retried.Add(1)
		if p.pause = syncx.Backoff(p.pause, minCallPause, maxCallPause); m.Failures > 0 || !isOverdue(m.Message) {
			return
		}
	}
	p.verify, m.Failures, m.Error = true, m.Failures+1, storedError(err)
	name := messageName(m.Origin)
	// Only operators read the failure, so the write may fail.
	_, _ = t.shard.Txn(t.life, node.Txn{If: []node.Cond{node.KeyExists(name)}, Then: []node.Op{node.PutOp(name, marshalStored(m), nil)}})
}

func (p *pair) trouble() trouble {
	return trouble{p.outbox.t, p.from, fmt.Sprintf("its message to %s %.128q keeps failing", p.to.kind, p.to.key)}
}

func isOverdue(m *pb.Message) bool { return time.Since(timeOf(m.Origin.GetSent())) > overdueAfter }
