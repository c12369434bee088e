package router

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Limits on request batches.
const (
	// minWritesForBatching is the number of writes in flight to one shard at which batching starts.
	// Fewer writes would rarely coincide, and looking for others would only delay them.
	minWritesForBatching = 4
	maxRequestBatchOps   = 256 // most operations in a batch
	// maxBatchedOpBytes is the size limit in bytes for a batched operation. It keeps small writes
	// from waiting for a large one.
	maxBatchedOpBytes = 2 << 10
)

// A requestBatcher combines concurrent writes from this node to a shard's remote owner into one
// request. A batch waits neither for a timer nor for the previous batch. It counts as one attempt
// for each of its operations and returns a separate outcome for each. Retries are sent
// individually. The zero value is ready to use.
type requestBatcher struct {
	writes atomic.Int32 // number of batchable writes in flight
	// enabledUntil is the time since boot at which batching stops. Batches are formed only shortly
	// after a successful write. During an outage, a caller that gives up should learn that nothing
	// was sent, and a batch cannot guarantee that.
	enabledUntil atomic.Int64

	mu   sync.Mutex    // guards open and its operations
	open *requestBatch // the batch that accepts more operations, or nil
}

// A requestBatch holds the operations of one request.
type requestBatch struct {
	node string
	ops  [][]byte // ops are stored encoded, because a caller that gives up may modify its value at once.
	// replies has one read-only entry for each operation. It is set before done is closed.
	replies []*wire.OwnerReply
	done    chan struct{}
}

// firstAttempt makes the first attempt of a request, as part of a batch if there are enough
// concurrent writes.
func (r *Router) firstAttempt(ctx context.Context, limit time.Duration, node string, q *wire.OwnerRequest) (reply *wire.OwnerReply) {
	c, ok := ctx.(*callctx.Call)
	if !ok || node == r.rt.ID.Node || q.GetRelay() || limit != r.rt.AttemptTimeout() || !batchable(q.GetOp()) {
		return r.attempt(ctx, limit, node, q)
	}
	writes := r.batcher.writes.Add(1)
	defer r.batcher.writes.Add(-1)
	now := r.rt.Clock.Fast()
	end, hasDeadline := c.Deadline()
	// A batch has a single deadline, both here and at the owner, so a caller with an earlier
	// deadline is sent alone.
	shortDeadline := hasDeadline && time.Until(end) <= limit
	if writes < minWritesForBatching || shortDeadline || int64(now) >= r.batcher.enabledUntil.Load() {
		reply = r.attempt(ctx, limit, node, q)
	} else {
		reply = r.sendInBatch(c, node, q.GetOp())
	}
	if reply.GetOutcome() == wire.Outcome_DONE {
		r.batcher.enabledUntil.Store(int64(now + limit))
	}
	return reply
}

// sendInBatch sends op to node once, as part of a batch.
func (r *Router) sendInBatch(c *callctx.Call, node string, op *fsmpb.Op) *wire.OwnerReply {
	encoded, err := op.MarshalVT()
	if err != nil {
		return notOwner("")
	}
	b, i := r.batcher.join(node, encoded)
	// The goroutine stops when the reply arrives, the attempt times out or the node ends.
	if i == 0 && !r.rt.Tasks.Go(func() { r.sendBatch(b) }) {
		r.sendBatch(b) // This fails at once for every caller in the batch.
	}
	select {
	case <-b.done:
		return b.replies[i]
	case <-c.Parent.Done():
	case <-c.HoldDone():
	}
	return &wire.OwnerReply{Outcome: wire.Outcome_UNKNOWN} // The batch continues for the other callers.
}

// batchable reports whether both op and its result are small.
func batchable(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Put, *fsmpb.Op_Delete, *fsmpb.Op_Add, *fsmpb.Op_Lock, *fsmpb.Op_Unlock:
		return op.GetLock().GetKind() != fsmpb.Lock_JOB && op.SizeVT() <= maxBatchedOpBytes
	}
	return false
}

// join adds op to a batch for node, and returns the batch and the index of op in it. The caller
// that gets index 0 must send the batch.
func (r *requestBatcher) join(node string, op []byte) (b *requestBatch, i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil || r.open.node != node || len(r.open.ops) == maxRequestBatchOps {
		r.open = &requestBatch{node: node, done: make(chan struct{})}
	}
	r.open.ops = append(r.open.ops, op)
	return r.open, len(r.open.ops) - 1
}

// seal yields the processor so that runnable callers, such as those of a batch that was just
// answered, can join b. It then closes b to further operations.
func (r *requestBatcher) seal(b *requestBatch) {
	for lastLen, open := 1, true; open; {
		runtime.Gosched()
		r.mu.Lock()
		if r.open == b && len(b.ops) == lastLen {
			r.open = nil
		}
		lastLen, open = len(b.ops), r.open == b
		r.mu.Unlock()
	}
}

// sendBatch sends b to its node once and delivers the replies to the callers.
func (r *Router) sendBatch(b *requestBatch) {
	defer close(b.done)
	r.batcher.seal(b)
	ctx, cancel := context.WithTimeout(r.rt.Ctx, r.rt.AttemptTimeout())
	defer cancel()
	reply := &wire.BatchReply{}
	err := r.peers.Call(ctx, b.node, wire.MethodBatch, &wire.BatchRequest{Header: r.peers.Header(), Shard: uint32(r.Local.ID), Ops: b.ops}, reply)
	b.replies = reply.GetReplies()
	if err != nil || len(b.replies) != len(b.ops) {
		b.replies = slices.Repeat([]*wire.OwnerReply{replyForError(err)}, len(b.ops))
	}
}

// HandleBatch handles each operation of a received batch. It queues all operations before it waits
// for the first. It returns nil, having done nothing, if the batch is malformed.
func (r *Router) HandleBatch(ctx context.Context, encoded [][]byte) wire.Message {
	if len(encoded) > maxRequestBatchOps {
		return nil
	}
	ops := make([]fsmpb.Op, len(encoded))
	for i := range ops {
		if ops[i].UnmarshalVT(encoded[i]) != nil {
			return nil
		}
	}
	o := r.Local.Serving()
	if o == nil {
		return &wire.BatchReply{Replies: slices.Repeat([]*wire.OwnerReply{notOwner(r.Likely())}, len(ops))}
	}
	replies, queued := make([]*wire.OwnerReply, len(ops)), make([]commit.Op, len(ops))
	for i := range ops {
		if o.LacksSpaceFor(&ops[i]) {
			replies[i] = &wire.OwnerReply{Outcome: wire.Outcome_NO_SPACE}
		} else {
			queued[i] = o.Offer(&ops[i])
		}
	}
	for i, q := range queued {
		if replies[i] == nil {
			res, err := o.Wait(ctx, q)
			replies[i] = r.replyTo(o, q.Op, res, err)
		}
	}
	return &wire.BatchReply{Replies: replies}
}
