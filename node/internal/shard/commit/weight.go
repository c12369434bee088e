package commit

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// weight returns how much of an entry's byte budget an operation uses: the given size, or 1/64 of
// the bytes that it may delete if that is larger. Deletions count because the history keeps deleted
// values, and each replica applies an entry as one write, and again at its next start.
func (q *Queue) weight(op *fsmpb.Op, size int) int {
	deletes := 0
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_EndSessions:
		for _, id := range k.EndSessions.GetIds() {
			deletes += q.countEphemeral(id) * fsm.MaxValue
		}
	case *fsmpb.Op_EndFormer:
		// This ends up to 256 sessions with their records, so it gets an entry of its own.
		return MaxBytes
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
	unsampledWrites     = 64 * MaxBytes / fsm.MaxValue
	writeSampleInterval = 8
	readSampleInterval  = 13
)

// overwriteWeight returns the extra weight of op for the values that it and its neighbors
// overwrite. The argument n is the number of operations before op in the entry. The result is 0 if
// op is not sampled.
func (q *Queue) overwriteWeight(n int, op *fsmpb.Op) int {
	if n < unsampledWrites || n%writeSampleInterval != 0 {
		return 0
	}
	key := op.GetPut().GetKey()
	if key == nil {
		key = op.GetCompareAndSwap().GetKey()
	}
	if key == nil {
		return 0
	}
	return writeSampleInterval * q.valueLength(key) / 64
}

// readWeight returns the extra weight of op for the records that a transaction reads. A record is
// always read whole, even for a condition. The counter n tracks the reads of the entry.
func (q *Queue) readWeight(n *int, op *fsmpb.Op) (weight int) {
	sample := func(key []byte) {
		if *n >= unsampledWrites && *n%readSampleInterval == *n/readSampleInterval*5%readSampleInterval {
			weight += readSampleInterval * q.valueLength(key) / 64
		}
		*n++
	}
	x := op.GetTxn()
	for _, c := range x.GetIf() {
		sample(c.GetKey())
	}
	for _, ops := range [][]*fsmpb.TxnOp{x.GetThen(), x.GetElse()} {
		for _, y := range ops {
			if r := y.GetRead(); r != nil {
				sample(r.GetKey())
			}
		}
	}
	return weight
}

// sessionBatchTime is slightly more than the time that a fast disk needs for an entry with one full
// batch of sessions.
const sessionBatchTime = 3 * time.Millisecond

// sessionLimitLocked returns the number of sessions that the next entry may cover. After an owner
// dies, all sessions are renewed through the log, and that must finish before they expire, even with
// very many sessions, slow disks and busy callers. The limit therefore grows from one full batch of
// sessions to four with the duration of the last commit, and to sixteen with a long backlog.
func (q *Queue) sessionLimitLocked() int {
	return MaxSessions * max(1, int(min(q.took/sessionBatchTime, 4)), min((len(q.ownerOps)-32)/8, 16))
}

// NextBatchSize returns how many of the callers' operations fit in one entry, and their size in
// bytes. At least one fits if any is queued. Abandoned operations use no space.
func (q *Queue) NextBatchSize() (n, size int) {
	q.mu.Lock()
	ops := q.ops
	q.mu.Unlock()
	weight, reads, live := 0, 0, 0
	for ; n < len(ops) && live < MaxOps; n++ {
		if ops[n].state.Load() != opWaiting {
			continue
		}
		bytes := ops[n].size
		// This runs outside the mutex because it may wait for the state machine.
		weight += q.weight(ops[n].Op, bytes) + q.overwriteWeight(live, ops[n].Op) + q.readWeight(&reads, ops[n].Op)
		if size > 0 && weight > MaxBytes {
			break
		}
		size += bytes
		live++
	}
	return n, size
}

// Sessions returns the number of sessions that an owner renews, checkpoints or ends with op. It
// returns 0 for a caller's operation.
//
// The owner's other urgent operations count as one, so that they do not wait behind a long queue of
// callers. These are the Touch that checks whether a replica keeps up, the times and ages written
// before a handover, the ends of MaxHold and Grace periods, for which the session expiry loop
// waits, and a Sweep, for which watches may wait.
func Sessions(op *fsmpb.Op) int {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Touch, *fsmpb.Op_EndGrace, *fsmpb.Op_Force:
		// With a guard, the operation comes from an Unlock that closes its session.
		if op.GetSession() == 0 && len(op.GetGuards()) == 0 {
			return 1
		}
	case *fsmpb.Op_MarkTime, *fsmpb.Op_AgeRecords, *fsmpb.Op_Sweep:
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

// writesRecords reports whether op is a caller's change of records.
func writesRecords(op *fsmpb.Op) bool {
	switch op.GetKind().(type) {
	case *fsmpb.Op_Put, *fsmpb.Op_CompareAndSwap, *fsmpb.Op_Add, *fsmpb.Op_Txn, *fsmpb.Op_Delete, *fsmpb.Op_DeletePrefix:
		return true
	}
	return false
}
