package router

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A receivedBatch holds a peer's operations for one shard.
type receivedBatch struct {
	router  *Router
	owner   *shard.Ownership // nil if this node does not serve the shard
	ops     []fsmpb.Op
	queued  []commit.Op
	replies []*wire.OwnerReply // nil for an operation that is queued
}

// HandleBatch handles each operation of a received batch. It queues all operations before it waits
// for the first. It returns nil, having done nothing, if the batch is malformed.
func (r *Router) HandleBatch(ctx context.Context, encoded [][]byte) wire.Message {
	b := r.decodeBatch(encoded)
	if b == nil {
		return nil
	}
	b.offer()
	return &wire.BatchReply{Replies: b.await(ctx)}
}

// HandleNodeBatch is HandleBatch for several shards. A slow shard gets an ID for HandleCollect, so
// that it does not delay the other replies. After an error nothing was done.
func (s *Set) HandleNodeBatch(ctx context.Context, q *wire.NodeBatchRequest) (wire.Message, error) {
	batches, ops := make([]*receivedBatch, len(q.GetBatches())), 0
	for i, b := range q.GetBatches() {
		if r := s.router(int(b.GetShard())); r != nil {
			batches[i] = r.decodeBatch(b.GetOps())
		}
		ops += len(b.GetOps())
		if batches[i] == nil || ops > maxRequestBatchOps {
			return nil, peer.InvalidRequest(wire.MethodNodeBatch)
		}
	}
	fastest := commit.Unpredictable
	for _, b := range batches {
		b.offer()
		fastest = min(fastest, b.pace())
	}
	// A shard is slow only beside a faster one, because collecting may cost the caller a round trip.
	patience := max(s.pacer.Patience(), 2*fastest)
	// An operation waits for the entry in flight, and then for its own. Each entry may wait for the sync
	// in progress as well as its own, and so take the whole patience. The rest is a margin.
	wait := 2*patience + fastest/2
	soon, cancel := context.WithTimeout(ctx, min(wait, s.rt.AttemptTimeout()/2))
	defer cancel()
	for _, b := range batches {
		if b.pace() <= patience {
			b.answered(soon.Done())
		}
	}
	cancel()
	reply := &wire.NodeBatchReply{Outcomes: make([]*wire.BatchOutcome, len(batches))}
	for i, b := range batches {
		if b.answered(soon.Done()) || ctx.Err() != nil {
			reply.Outcomes[i] = &wire.BatchOutcome{Replies: b.await(ctx)}
		} else {
			reply.Outcomes[i] = &wire.BatchOutcome{Ticket: s.slowBatches.issue(b, s.rt.AttemptTimeout())}
		}
	}
	return reply, nil
}

// HandleCollect waits for the replies to the batch with the ID.
func (s *Set) HandleCollect(ctx context.Context, id uint64) *wire.BatchReply {
	b := s.slowBatches.redeem(id)
	if b == nil {
		return &wire.BatchReply{}
	}
	return &wire.BatchReply{Replies: b.await(ctx)}
}

// decodeBatch returns nil if the batch is malformed.
func (r *Router) decodeBatch(encoded [][]byte) *receivedBatch {
	n := len(encoded)
	if n > maxRequestBatchOps {
		return nil
	}
	b := &receivedBatch{router: r, ops: make([]fsmpb.Op, n), queued: make([]commit.Op, n), replies: make([]*wire.OwnerReply, n)}
	for i := range b.ops {
		if b.ops[i].UnmarshalVT(encoded[i]) != nil {
			return nil
		}
	}
	return b
}

// offer queues or rejects each operation.
func (b *receivedBatch) offer() {
	b.owner = b.router.Local.Serving()
	for i := range b.ops {
		switch {
		case b.owner == nil:
			b.replies[i] = notOwner(b.router.Likely())
		case b.owner.LacksSpaceFor(&b.ops[i]):
			b.replies[i] = &wire.OwnerReply{Outcome: wire.Outcome_NO_SPACE}
		default:
			b.queued[i] = b.owner.Offer(&b.ops[i])
		}
	}
}

// pace is that of the shard, or zero if the operations were rejected.
func (b *receivedBatch) pace() time.Duration {
	if b.owner == nil {
		return 0
	}
	return b.owner.Pace()
}

// answered reports whether all operations have their outcomes by the time that stop is closed.
func (b *receivedBatch) answered(stop <-chan struct{}) bool {
	for i, q := range b.queued {
		if b.replies[i] == nil && !q.Answered(stop) {
			return false
		}
	}
	return true
}

// await returns the replies. It abandons the remaining operations when ctx ends.
func (b *receivedBatch) await(ctx context.Context) []*wire.OwnerReply {
	for i, q := range b.queued {
		if b.replies[i] == nil {
			res, err := b.owner.Wait(ctx, q)
			b.replies[i] = b.router.replyTo(b.owner, q.Op, res, err)
		}
	}
	return b.replies
}

// slowBatches holds the batches whose replies a peer has yet to collect. The zero value is ready to use.
//
// The released name of a batch ID in the protobuf messages is Ticket.
type slowBatches struct {
	mu      sync.Mutex // guards batches
	batches map[uint64]*receivedBatch
}

// issue returns an ID for b. The batch is abandoned unless the ID is redeemed in time.
func (t *slowBatches) issue(b *receivedBatch, valid time.Duration) uint64 {
	id := rand.Uint64() | 1 // A counter would repeat the IDs of an earlier process.
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.batches == nil {
		t.batches = map[uint64]*receivedBatch{}
	}
	t.batches[id] = b
	time.AfterFunc(valid, func() { t.expire(id) })
	return id
}

// redeem removes and returns the ID's batch, or nil.
func (t *slowBatches) redeem(id uint64) *receivedBatch {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.batches[id]
	delete(t.batches, id)
	return b
}

func (t *slowBatches) expire(id uint64) {
	b := t.redeem(id)
	if b == nil {
		return
	}
	for i, q := range b.queued {
		if b.replies[i] == nil {
			q.Abandon()
		}
	}
}
