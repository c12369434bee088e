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

// Limits on request batches.
const (
	// batchFrom is the number of writes in flight to one shard at which batching starts. Fewer
	// writes would rarely coincide, and looking for others would only delay them.
	batchFrom = 4
	maxBatch  = 256 // most operations in a batch
	// maxBatchOp is the size limit in bytes for a batched operation. It keeps small writes from
	// waiting for a large one.
	maxBatchOp = 2 << 10
)

// A batcher combines concurrent writes from this node to a shard's remote owner into one request. A
// batch waits neither for a timer nor for the previous batch. It counts as one attempt for each of
// its operations and returns a separate outcome for each. Retries are sent individually. The zero
// value is ready to use.
type batcher struct {
	writes atomic.Int32 // number of batchable writes in flight
	// until is the time since boot at which batching stops. Batches are formed only shortly after a
	// successful write. During an outage, a caller that gives up should learn that nothing was
	// sent, and a batch cannot guarantee that.
	until atomic.Int64

	mu   sync.Mutex // guards open and its operations
	open *batch     // the batch that accepts more operations, or nil
}

// A batch holds the operations of one request.
type batch struct {
	node string
	ops  [][]byte // ops are stored encoded, because a caller that gives up may modify its value at once.
	// replies has one read-only entry for each operation. It is set before done is closed.
	replies []*wire.OwnerReply
	done    chan struct{}
}

// firstAttempt makes the first attempt of a request, as part of a batch if there are enough
// concurrent writes.
func (g *group) firstAttempt(ctx context.Context, limit time.Duration, node string, q *wire.OwnerRequest) (reply *wire.OwnerReply) {
	c, ok := ctx.(*callCtx)
	if !ok || node == g.n.ID() || q.GetRelay() || limit != g.n.attemptTime() || !batchable(q.GetOp()) {
		return g.attempt(ctx, limit, node, q)
	}
	writes := g.batcher.writes.Add(1)
	defer g.batcher.writes.Add(-1)
	now := g.n.env.Clock.Fast()
	end, ends := c.Deadline()
	// A batch has a single deadline, both here and at the owner, so a caller with an earlier
	// deadline is sent alone.
	hurried := ends && time.Until(end) <= limit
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

// inBatch sends op to node once, as part of a batch.
func (g *group) inBatch(c *callCtx, node string, op *fsmpb.Op) *wire.OwnerReply {
	encoded, err := op.MarshalVT()
	if err != nil {
		return notOwner("")
	}
	b, i := g.batcher.join(node, encoded)
	// The goroutine stops when the reply arrives, the attempt times out or the node ends.
	if i == 0 && !g.n.life.tasks.spawn(func() { g.sendBatch(b) }) {
		g.sendBatch(b) // This fails at once for every caller in the batch.
	}
	select {
	case <-b.done:
		return b.replies[i]
	case <-c.of.Done():
	case <-c.held():
	}
	return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN} // The batch continues for the other callers.
}

// batchable reports whether both op and its result are small.
func batchable(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Put, *fsmpb.Op_Delete, *fsmpb.Op_Add, *fsmpb.Op_Lock, *fsmpb.Op_Unlock:
		return op.GetLock().GetKind() != fsmpb.Lock_JOB && op.SizeVT() <= maxBatchOp
	}
	return false
}

// join adds op to a batch for node, and returns the batch and the index of op in it. The caller
// that gets index 0 must send the batch.
func (r *batcher) join(node string, op []byte) (b *batch, i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil || r.open.node != node || len(r.open.ops) == maxBatch {
		r.open = &batch{node: node, done: make(chan struct{})}
	}
	r.open.ops = append(r.open.ops, op)
	return r.open, len(r.open.ops) - 1
}

// seal yields the processor so that runnable callers, such as those of a batch that was just
// answered, can join b. It then closes b to further operations.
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

// sendBatch sends b to its node once and delivers the replies to the callers.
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

// batchHere handles each operation of a received batch. It queues all operations before it waits
// for the first. It returns nil, having done nothing, if the batch is malformed.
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
