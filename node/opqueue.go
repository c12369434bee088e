package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Bounds of one log entry of gathered operations.
const (
	maxGather      = 1024
	maxGatherBytes = 1 << 20
	maxGatherTime  = 2 * time.Millisecond // that gather waits
)

// From crowdFrom callers of a shard on gather may wait up to maxCrowdTime: while entries of other shards are under way, or while they keep coming.
const (
	crowdFrom    = 8
	maxCrowdTime = 10 * time.Millisecond
)

// opQueue gathers operations while a proposal is in flight.
type opQueue struct {
	ephemeral func(session uint64) int // counts the records that go with a session; set before the queue is used
	length    func(key []byte) int     // of the value that a record has now; set before, too
	took      time.Duration            // what the last entry took; only the commit loop uses it
	brief     briefWait
	receipts  sync.Pool // of operations that were answered

	mu     sync.Mutex // guards the fields below
	ops    []queuedOp // of callers
	opens  []queuedOp // of callers who open sessions: they go into the next entry, since the TTL of a session runs while that waits
	many   []queuedOp // the owner's own, mostly on many sessions each: some go into every entry, behind the others, so that neither kind holds up the other for long
	closed bool
	wanted int           // of callers, that gather waits for; 0: it does not
	ready  chan struct{} // has an element while there may be operations
	enough chan struct{} // gets an element when there are as many as are wanted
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
		q.enough <- struct{}{} // has room: gather takes it before more are wanted
	}
	q.signalLocked()
	return true
}

func (q *opQueue) callersLocked() int { return len(q.ops) + len(q.opens) }

// patience is for how long gather may wait for so many who were answered: a quarter of what their entry took, since the node may have nothing to do meanwhile. While it is busy with
// other shards many callers get as long as the entry took: then those on other nodes are back in time, too, and there are fewer entries, each of which costs much beside its operations.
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

// A turnout is the callers that the next entry may have.
type turnout struct {
	answered int // by the last one, who may come again at once
	others   int // in the queue before that
}

// gather waits for d until those who were answered have come again. Else the first of them would get an entry of its own, and all others wait for that: of many
// callers, each would be in every second entry only. Hundreds need longer than d only to run. So where that holds up few others, it waits for d again while
// a 32nd of them or more came in the last, up to maxCrowdTime in all.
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

// await waits for up to d until so many callers are in the queue.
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
		<-q.enough // they came at this moment
	}
	q.wanted = 0
}

func (q *opQueue) signalLocked() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// weight is what an operation takes of an entry's maxGatherBytes: its size, which is given, or a 64th of what it may delete if that is more. The history keeps what was deleted,
// and an entry is one write at each replica, and again at its next start.
func (q *opQueue) weight(op *fsmpb.Op, size int) int {
	deletes := 0
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_EndSessions:
		for _, id := range k.EndSessions.GetIds() {
			deletes += q.ephemeral(id) * fsm.MaxValue
		}
	case *fsmpb.Op_EndFormer: // of up to 256 sessions, each with its records: it has an entry of its own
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
					n += fsm.MaxValue / 8 // a put may write over a large value, too, but seldom does
				}
			}
			deletes = max(deletes, n)
		}
	}
	return max(size, deletes/64)
}

// A put is weighed by its own size, but the history also keeps the value that it replaces. The first unseenWrites of an entry replace 64 MiB at most; from there on one in
// seenWrite is looked up, and counts for all of them. The same goes for what transactions read, of which one in seenRead is looked up, at a place that changes: they are mostly alike,
// and each of their keys is to have its turn.
const (
	unseenWrites = 64 * maxGatherBytes / fsm.MaxValue
	seenWrite    = 8
	seenRead     = 13
)

// replaces is what op, which n others of its entry precede, adds to its weight for the values that it and its neighbours replace; 0 if it is not one of those looked up.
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

// reads is what op adds to its weight for the records that a transaction reads, each of them whole, also for a condition. n counts those of the entry.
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

// manyTime is a bit more than maxMany sessions take an entry on a fast disk.
const manyTime = 3 * time.Millisecond

// most is how many sessions the next entry may be on: maxMany for each manyTime that the last one took, up to four times as many. After an owner's death all of very many sessions
// are renewed through the log, and have to be before they end, also where the disks are slow.
func (q *opQueue) most() int { return maxMany * int(min(max(q.took/manyTime, 1), 4)) }

// fits is how many of callers' operations fit one entry, at least one if there is any, and how many bytes they have. Those that were given up take nothing of it.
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
		weight += q.weight(ops[n].op, bytes) + q.replaces(live, ops[n].op) + q.reads(&reads, ops[n].op) // not under the mutex: it may wait for the state machine
		if size > 0 && weight > maxGatherBytes {
			break
		}
		size += bytes
		live++
	}
	return n, size
}

// take removes what goes into one entry: the first n operations of callers, up to maxMany that open sessions, and then of those on many sessions until they are
// about most. Nobody else removes any, but for close.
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
		q.ops = make([]queuedOp, 0, n) // as many will come again
	}
	taken, q.opens = takeFirst(taken, q.opens, min(len(q.opens), maxMany))
	taken, q.many = takeFirst(taken, q.many, m)
	if n > 0 && len(q.ops) > 0 || len(q.opens)+len(q.many) > 0 { // with n = 0 those of callers wait for room, or came just now and have signalled
		q.signalLocked()
	}
	return taken
}

// largeBatch is the batch size from which the queue is preallocated for the next batch.
const largeBatch = 16

// takeFirst moves the first n that were not given up.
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

// concerns is the number of sessions that an owner renews, checkpoints or ends by op; 0 for a caller's operation. What an owner does for itself and has little time for
// counts as one, as it must not wait behind a long queue of callers: a Touch, by which it finds out whether a replica follows, the ages of records before a hand-over, and the ends of what
// it times, for which its loop that ends sessions waits.
func concerns(op *fsmpb.Op) int {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Touch, *fsmpb.Op_EndGrace, *fsmpb.Op_Force:
		if op.GetSession() == 0 && len(op.GetGuards()) == 0 { // with a guard it is of an Unlock, see logEnd
			return 1
		}
	case *fsmpb.Op_AgeRecords:
		return 1
	case *fsmpb.Op_Renew:
		return len(k.Renew.GetIds())
	case *fsmpb.Op_Checkpoint:
		return len(k.Checkpoint.GetSessions())
	case *fsmpb.Op_EndSessions:
		if k.EndSessions.GetExpired() && len(op.GetGuards()) == 0 { // with a guard it is of a node that leaves, see abandon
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
