package node

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Bounds of batches.
const (
	batchFrom  = 4       // writes under way to one shard: fewer would seldom meet, and lose the time that it takes to look
	maxBatch   = 256     // operations of one
	maxBatchOp = 2 << 10 // bytes of one of these: no small write is to wait for a large one
)

// A batcher sends the writes that many callers here have for a shard's owner elsewhere at the same moment as one request. A batch waits neither for a time nor for the one before it.
// It is one attempt of each of its operations, with an outcome for each; later attempts go alone. The zero value is ready.
type batcher struct {
	writes atomic.Int32 // under way, of those that could go in a batch
	until  atomic.Int64 // since boot: batches are made only shortly after a write was done. In an outage who gives up is to know that nothing was sent, and a batch cannot tell

	mu   sync.Mutex // guards open, and the ops of that
	open *batch     // which takes more operations; nil: none does
}

// A batch is the operations of one request.
type batch struct {
	node    string
	ops     [][]byte           // encoded: a caller that gives up may change its value at once
	replies []*wire.OwnerReply // for each of ops, only to be read; set before done is closed
	done    chan struct{}
}

// firstAttempt is attempt, in a batch if there are others to share one with.
func (g *group) firstAttempt(ctx context.Context, limit time.Duration, node string, q *wire.OwnerRequest) (reply *wire.OwnerReply) {
	c, ok := ctx.(*callCtx)
	if !ok || node == g.n.ID() || q.GetRelay() || limit != g.n.attemptTime() || !batchable(q.GetOp()) {
		return g.attempt(ctx, limit, node, q)
	}
	writes := g.batcher.writes.Add(1)
	defer g.batcher.writes.Add(-1)
	now := g.n.env.Clock.Fast()
	end, ends := c.Deadline()
	hurried := ends && time.Until(end) <= limit // a batch has one deadline, here and at the owner
	if writes < batchFrom || hurried || int64(now) >= g.batcher.until.Load() {
		reply = g.attempt(ctx, limit, node, q)
	} else {
		reply = g.inBatch(c, node, q.GetOp())
	}
	if reply.GetOutcome() == wire.Outcome_DONE {
		g.batcher.until.Store(int64(now + limit))
	}
	return reply
}

// inBatch asks node once for op, together with others.
func (g *group) inBatch(c *callCtx, node string, op *fsmpb.Op) *wire.OwnerReply {
	encoded, err := op.MarshalVT()
	if err != nil {
		return notOwner("")
	}
	b, i := g.batcher.join(node, encoded)
	if i == 0 && !g.n.life.tasks.spawn(func() { g.sendBatch(b) }) { // stops when answered, or after an attempt's time, or with the node
		g.sendBatch(b) // which fails at once, for all that have joined
	}
	select {
	case <-b.done:
		return b.replies[i]
	case <-c.of.Done():
	case <-c.held():
	}
	return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN} // the batch goes on for the others
}

// batchable says that op is small, and its result too.
func batchable(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Put, *fsmpb.Op_Delete, *fsmpb.Op_Add, *fsmpb.Op_Lock, *fsmpb.Op_Unlock:
		return op.GetLock().GetKind() != fsmpb.Lock_JOB && op.SizeVT() <= maxBatchOp
	}
	return false
}

// join puts op into a batch for node, as its i-th. Who is the first has to send it.
func (r *batcher) join(node string, op []byte) (b *batch, i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil || r.open.node != node || len(r.open.ops) == maxBatch {
		r.open = &batch{node: node, done: make(chan struct{})}
	}
	r.open.ops = append(r.open.ops, op)
	return r.open, len(r.open.ops) - 1
}

// seal lets those join b who are ready to run, as the callers of a batch are that was just answered, and then nobody any more.
func (r *batcher) seal(b *batch) {
	for had, open := 1, true; open; {
		runtime.Gosched()
		r.mu.Lock()
		if r.open == b && len(b.ops) == had {
			r.open = nil
		}
		had, open = len(b.ops), r.open == b
		r.mu.Unlock()
	}
}

// sendBatch asks b's node once, and answers b's callers.
func (g *group) sendBatch(b *batch) {
	defer close(b.done)
	g.batcher.seal(b)
	ctx, cancel := context.WithTimeout(g.n.life.ctx, g.n.attemptTime())
	defer cancel()
	reply := &wire.BatchReply{}
	err := g.n.ask(ctx, b.node, wire.MethodBatch, &wire.BatchRequest{Header: g.n.header(), Shard: uint32(g.id), Ops: b.ops}, reply)
	if b.replies = reply.GetReplies(); err != nil || len(b.replies) != len(b.ops) {
		b.replies = slices.Repeat([]*wire.OwnerReply{unanswered(err)}, len(b.ops))
	}
}

// batchHere is askHere for each operation of a batch, all of which are queued before the first is waited for. nil: it cannot be read, and nothing was done.
func (g *group) batchHere(ctx context.Context, encoded [][]byte) wire.Message {
	if len(encoded) > maxBatch {
		return nil
	}
	ops := make([]fsmpb.Op, len(encoded))
	for i := range ops {
		if ops[i].UnmarshalVT(encoded[i]) != nil {
			return nil
		}
	}
	o := g.serving()
	if o == nil {
		return &wire.BatchReply{Replies: slices.Repeat([]*wire.OwnerReply{notOwner(g.likely())}, len(ops))}
	}
	replies, queued := make([]*wire.OwnerReply, len(ops)), make([]queuedOp, len(ops))
	for i := range ops {
		if o.noSpace(&ops[i]) {
			replies[i] = &wire.OwnerReply{Outcome: wire.Outcome_NO_SPACE}
		} else {
			queued[i] = o.offer(&ops[i])
		}
	}
	for i, q := range queued {
		if replies[i] == nil {
			res, err := q.wait(ctx, o.done)
			replies[i] = o.replyTo(q.op, res, err)
			if err == nil {
				o.queue.receipts.Put(q.receipt)
			}
		}
	}
	return &wire.BatchReply{Replies: replies}
}
