package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Limits on one log entry of batched operations.
const (
	maxGather      = 1024
	maxGatherBytes = 1 << 20
	maxGatherTime  = 2 * time.Millisecond // longest ordinary wait for more operations
)

// With at least this many callers on a shard, group commit may wait longer, up to the time below.
// It does so while entries of other shards are in flight or while callers keep arriving.
const (
	crowdFrom    = 8
	maxCrowdTime = 10 * time.Millisecond
)

// opQueue collects operations for the next entry while a proposal is in flight.
type opQueue struct {
	ephemeral func(session uint64) int // counts a session's ephemeral records; set before use
	length    func(key []byte) int     // returns the length of a record's value; set before use
	took      time.Duration            // duration of the last commit; used only by the commit loop
	brief     briefWait
	receipts  sync.Pool // receipts of answered operations, for reuse

	mu  sync.Mutex // guards the fields below
	ops []queuedOp // callers' operations
	// Operations that open sessions. They go into the next entry, because a session's TTL is
	// already running while the operation waits.
	opens []queuedOp
	// The owner's own operations, most of which cover many sessions. Every entry takes some of them
	// after the callers' operations, so that neither kind starves the other.
	many   []queuedOp
	closed bool
	wanted int           // number of callers that group commit waits for, or 0
	ready  chan struct{} // signaled while there may be operations
	enough chan struct{} // signaled when the wanted number of callers is queued
}

func (q *opQueue) init() {
	q.ready, q.enough = make(chan struct{}, 1), make(chan struct{}, 1)
	q.receipts.New = func() any { return newReceipt() }
}

func (q *opQueue) push(op queuedOp) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	switch {
	case concerns(op.op) > 0:
		q.many = append(q.many, op)
	case op.op.GetOpenSession() != nil:
		q.opens = append(q.opens, op)
	default:
		q.ops = append(q.ops, op)
	}
	if q.wanted > 0 && q.callersLocked() == q.wanted {
		q.wanted = 0
		// The send cannot block: the waiter drains the channel before it waits again.
		q.enough <- struct{}{}
	}
	q.signalLocked()
	return true
}

func (q *opQueue) callersLocked() int { return len(q.ops) + len(q.opens) }

// patience returns how long group commit may wait for the callers that were just answered. The
// usual limit is a quarter of the last commit's duration, because the node may be idle meanwhile.
//
// If the node is busy with other shards and there are many callers, the limit is the whole
// duration. Callers on other nodes then return in time too, and there are fewer entries, each of
// which has a high fixed cost.
func (q *opQueue) patience(answered int, busy bool) time.Duration {
	if busy && answered >= crowdFrom {
		return min(q.took, maxCrowdTime)
	}
	return min(q.took/4, maxGatherTime)
}

func (q *opQueue) callers() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.callersLocked()
}

// turnout predicts the size of the next entry: callers just answered, who often write again, plus
// those already queued.
type turnout struct {
	answered int // callers answered by the last entry
	others   int // callers that were already queued then
}

// gather waits up to d for the callers that were just answered to submit their next operations.
// Otherwise the first of them would get an entry of its own and the rest would wait for that entry,
// so each caller would be in only every second entry.
//
// Hundreds of callers need longer than d just to be scheduled. If few other callers are delayed,
// the wait is therefore repeated as long as at least 1/32 of the answered callers arrived during
// the last one, up to 10 ms in total.
func (q *opQueue) gather(ctx context.Context, t turnout, d time.Duration) {
	wanted := min(t.others+t.answered, maxGather)
	crowd := t.answered >= crowdFrom && t.others <= t.answered/4
	for had, began := q.callers(), time.Now(); had < wanted && d > 0; {
		q.await(ctx, wanted, d)
		has := q.callers()
		if !crowd || 32*(has-had) < t.answered {
			return
		}
		had, d = has, min(d, maxCrowdTime-time.Since(began))
	}
}

// await waits up to d until the wanted number of callers is queued.
func (q *opQueue) await(ctx context.Context, wanted int, d time.Duration) {
	q.mu.Lock()
	if q.callersLocked() >= wanted {
		q.mu.Unlock()
		return
	}
	q.wanted = wanted
	q.mu.Unlock()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-q.enough:
		return
	case <-t.C:
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.wanted == 0 {
		<-q.enough // The callers arrived just now; drain the signal.
	}
	q.wanted = 0
}

func (q *opQueue) signalLocked() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// weight returns how much of an entry's byte budget an operation uses: the given size, or 1/64 of
// the bytes that it may delete if that is larger. Deletions count because the history keeps deleted
// values, and each replica applies an entry as one write, and again at its next start.
func (q *opQueue) weight(op *fsmpb.Op, size int) int {
	deletes := 0
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_EndSessions:
		for _, id := range k.EndSessions.GetIds() {
			deletes += q.ephemeral(id) * fsm.MaxValue
		}
	case *fsmpb.Op_EndFormer:
		// This ends up to 256 sessions with their records, so it gets an entry of its own.
		return maxGatherBytes
	case *fsmpb.Op_DeletePrefix:
		deletes = fsm.MaxDeletedBytes
	case *fsmpb.Op_Delete:
		deletes = fsm.MaxValue
	case *fsmpb.Op_Txn:
		for _, ops := range [][]*fsmpb.TxnOp{k.Txn.GetThen(), k.Txn.GetElse()} {
			n := 0
			for _, x := range ops {
				if x.GetDelete() != nil {
					n += fsm.MaxValue
				} else {
					n += fsm.MaxValue / 8 // A put may overwrite a large value too, but rarely does.
				}
			}
			deletes = max(deletes, n)
		}
	}
	return max(size, deletes/64)
}

// Sampling rates for the weight of existing values. A put is weighed by its own size, but the
// history also keeps the value that it replaces. The first writes of an entry, which replace at
// most 64 MiB, are not sampled. After them, one write in 8 is looked up and counts for all 8.
//
// Reads in transactions are sampled in the same way, one in 13. The sampled position varies,
// because transactions tend to be alike and each of their keys should be sampled in turn.
const (
	unseenWrites = 64 * maxGatherBytes / fsm.MaxValue
	seenWrite    = 8
	seenRead     = 13
)

// replaces returns the extra weight of op for the values that it and its neighbors overwrite. The
// argument n is the number of operations before op in the entry. The result is 0 if op is not
// sampled.
func (q *opQueue) replaces(n int, op *fsmpb.Op) int {
	if n < unseenWrites || n%seenWrite != 0 {
		return 0
	}
	key := op.GetPut().GetKey()
	if key == nil {
		key = op.GetCompareAndSwap().GetKey()
	}
	if key == nil {
		return 0
	}
	return seenWrite * q.length(key) / 64
}

// reads returns the extra weight of op for the records that a transaction reads. A record is always
// read whole, even for a condition. The counter n tracks the reads of the entry.
func (q *opQueue) reads(n *int, op *fsmpb.Op) (weight int) {
	one := func(key []byte) {
		if *n >= unseenWrites && *n%seenRead == *n/seenRead*5%seenRead {
			weight += seenRead * q.length(key) / 64
		}
		*n++
	}
	x := op.GetTxn()
	for _, c := range x.GetIf() {
		one(c.GetKey())
	}
	for _, ops := range [][]*fsmpb.TxnOp{x.GetThen(), x.GetElse()} {
		for _, y := range ops {
			if r := y.GetRead(); r != nil {
				one(r.GetKey())
			}
		}
	}
	return weight
}

// manyTime is slightly more than the time that a fast disk needs for an entry with one full batch
// of sessions.
const manyTime = 3 * time.Millisecond

// most returns the number of sessions that the next entry may cover. The limit grows with the
// duration of the last commit, from one full batch of sessions to four. After an owner dies, all
// sessions are renewed through the log, and that must finish before they expire, even with very
// many sessions and slow disks.
func (q *opQueue) most() int { return maxMany * int(min(max(q.took/manyTime, 1), 4)) }

// fits returns how many of the callers' operations fit in one entry, and their size in bytes. At
// least one fits if any is queued. Abandoned operations use no space.
func (q *opQueue) fits() (n, size int) {
	q.mu.Lock()
	ops := q.ops
	q.mu.Unlock()
	weight, reads, live := 0, 0, 0
	for ; n < len(ops) && live < maxGather; n++ {
		if ops[n].state.Load() != opWaits {
			continue
		}
		bytes := ops[n].op.SizeVT()
		// This runs outside the mutex because it may wait for the state machine.
		weight += q.weight(ops[n].op, bytes) + q.replaces(live, ops[n].op) + q.reads(&reads, ops[n].op)
		if size > 0 && weight > maxGatherBytes {
			break
		}
		size += bytes
		live++
	}
	return n, size
}

// take removes and returns the operations for one entry: the first n callers' operations, up to one
// batch of operations that open sessions, and then the owner's own operations up to about the
// entry's session limit. Apart from closing the queue, nothing else removes operations.
func (q *opQueue) take(n int) []queuedOp {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil
	}
	m, sessions, most := 0, 0, q.most()
	for m < len(q.many) {
		sessions += concerns(q.many[m].op)
		if m > 0 && sessions > most {
			break
		}
		m++
	}
	taken := make([]queuedOp, 0, n+m)
	if taken, q.ops = takeFirst(taken, q.ops, n); q.ops == nil && n >= largeBatch {
		q.ops = make([]queuedOp, 0, n) // Expect as many operations again.
	}
	taken, q.opens = takeFirst(taken, q.opens, min(len(q.opens), maxMany))
	taken, q.many = takeFirst(taken, q.many, m)
	// If n is 0, the callers' operations are waiting for replication capacity, or they just arrived
	// and have already signaled.
	if n > 0 && len(q.ops) > 0 || len(q.opens)+len(q.many) > 0 {
		q.signalLocked()
	}
	return taken
}

// largeBatch is the batch size from which the queue is preallocated for the next batch.
const largeBatch = 16

// takeFirst removes the first n operations from ops and appends those that were not abandoned to
// taken.
func takeFirst(taken, ops []queuedOp, n int) (took, rest []queuedOp) {
	for _, op := range ops[:n] {
		if op.state.CompareAndSwap(opWaits, opTaken) {
			taken = append(taken, op)
		}
	}
	if n == len(ops) {
		return taken, nil
	}
	return taken, ops[n:]
}

// concerns returns the number of sessions that an owner renews, checkpoints or ends with op. It
// returns 0 for a caller's operation.
//
// The owner's other urgent operations count as one, so that they do not wait behind a long queue of
// callers. These are the Touch that checks whether a replica keeps up, the record ages written
// before a handover, and the ends of MaxHold and Grace periods, for which the session expiry loop
// waits.
func concerns(op *fsmpb.Op) int {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Touch, *fsmpb.Op_EndGrace, *fsmpb.Op_Force:
		// With a guard, the operation comes from an Unlock that closes its session.
		if op.GetSession() == 0 && len(op.GetGuards()) == 0 {
			return 1
		}
	case *fsmpb.Op_AgeRecords:
		return 1
	case *fsmpb.Op_Renew:
		return len(k.Renew.GetIds())
	case *fsmpb.Op_Checkpoint:
		return len(k.Checkpoint.GetSessions())
	case *fsmpb.Op_EndSessions:
		// With a guard, the operation comes from a node that is shutting down.
		if k.EndSessions.GetExpired() && len(op.GetGuards()) == 0 {
			return len(k.EndSessions.GetIds())
		}
	}
	return 0
}

func (q *opQueue) close() []queuedOp {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	ops := slices.Concat(q.ops, q.opens, q.many)
	q.ops, q.opens, q.many = nil, nil, nil
	return ops
}
