package commit

import (
	"errors"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A full queue rejects writes of records, but no release, renewal or new session. It accepts writes
// again once an entry has been taken.
func TestQueue_Push_Full(t *testing.T) {
	for name, size := range map[string]int{"OfBytes": 512 << 10, "OfOperations": 0} {
		var q Queue
		q.Init(new(Pacer), func(uint64) int { return 0 }, func([]byte) int { return 0 })
		rejects := func(op *fsmpb.Op) bool {
			x := NewOp(op)
			q.Push(x)
			return len(x.done) > 0 && errors.Is((<-x.done).Err, ErrFull)
		}
		put := &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Value: make([]byte, size)}}}
		for range min(maxQueuedOps, maxQueuedBytes/put.SizeVT()) {
			if rejects(put) {
				t.Fatalf("%s: a put was rejected with %d queued", name, q.Callers())
			}
		}
		if !rejects(put) {
			t.Errorf("%s: a put was accepted with %d queued", name, q.Callers())
		}
		for _, op := range []*fsmpb.Op{
			{Kind: &fsmpb.Op_Unlock{Unlock: &fsmpb.Unlock{}}},
			{Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{}}},
			{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: []uint64{1}}}},
		} {
			if rejects(op) {
				t.Errorf("%s: %v was rejected", name, op)
			}
		}
		q.Take(2)
		if rejects(put) {
			t.Errorf("%s: a put was rejected after two were taken", name)
		}
	}
}

// The renewals of 100,000 sessions need few entries, although callers share each entry.
func TestQueue_Take_RenewalBacklog(t *testing.T) {
	var q Queue
	q.Init(new(Pacer), nil, nil)
	const batches = 100_000 / MaxSessions
	for range batches {
		q.Push(NewOp(&fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: make([]uint64, MaxSessions)}}}))
	}
	entries := 0
	for ops := q.Take(0); len(ops) > 0; ops = q.Take(0) {
		entries++
		if len(ops) > 16 {
			t.Errorf("entry %d has %d batches of sessions, want 16 at most", entries, len(ops))
		}
	}
	if entries > 90 {
		t.Errorf("%d batches took %d entries, want 90 at most", batches, entries)
	}
}
