package commit

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// An entry takes callers' operations first and then the owner's operations on at most MaxSessions
// sessions. Neither kind delays the other by more than one entry.
func TestQueue_Take(t *testing.T) {
	renew := func(n int) *fsmpb.Op {
		return &fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: make([]uint64, n)}}}
	}
	expire := func(n int) *fsmpb.Op {
		return &fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: make([]uint64, n), Expired: true}}}
	}
	put := &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k")}}}
	var q Queue
	q.Init(new(Pacer), nil, func([]byte) int { return 0 })
	for range 10 {
		for _, op := range []*fsmpb.Op{renew(MaxSessions), expire(MaxSessions / 2), renew(MaxSessions / 2)} {
			q.Push(NewOp(op))
		}
		q.Push(NewOp(renew(1)))
	}
	for range MaxOps + 10 {
		q.Push(NewOp(put))
	}
	puts, sessions, entries := 0, 0, 0
	for len(q.Ready) > 0 {
		<-q.Ready
		of := 0
		ops := takeNext(&q)
		for i, x := range ops {
			n := Sessions(x.Op)
			if n == 0 {
				puts++
			}
			if n == 0 && i > 0 && Sessions(ops[i-1].Op) > 0 {
				t.Error("a caller's operation comes behind one on many sessions")
			}
			of += n
		}
		if of == 0 || of > MaxSessions {
			t.Errorf("entry %d of %d operations is on %d sessions, want 1 to %d", entries, len(ops), of, MaxSessions)
		}
		sessions += of
		entries++
		if entries == 2 && puts != MaxOps+10 {
			t.Errorf("callers' operations in two entries: got %d, want all %d", puts, MaxOps+10)
		}
	}
	if want := 10 * (2*MaxSessions + 1); sessions != want {
		t.Errorf("sessions: got %d, want %d", sessions, want)
	}
	if op := NewOp(&fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}}}}); Sessions(op.Op) != 0 {
		t.Error("the end of a session by its holder is no caller's operation")
	}
}

// Up to MaxSessions sessions are opened in the next entry, however many other callers wait.
func TestQueue_Take_OpensSessions(t *testing.T) {
	var q Queue
	q.Init(new(Pacer), nil, nil)
	for range 3 {
		q.Push(NewOp(&fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{}}})) // which fills an entry
	}
	for range MaxSessions + 1 {
		q.Push(NewOp(&fsmpb.Op{Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{}}}))
	}
	for i, want := range []int{1 + MaxSessions, 1 + 1, 1} {
		if got := len(takeNext(&q)); got != want {
			t.Errorf("entry %d has %d operations, want %d", i, got, want)
		}
	}
}

// BenchmarkQueue gathers 512 operations into one entry and answers them, which is what group commit
// adds to each write.
func BenchmarkQueue(b *testing.B) {
	const n = 512
	put := &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k"), Value: make([]byte, 64)}}}
	var q Queue
	q.Init(new(Pacer), nil, func([]byte) int { return 0 })
	b.ReportAllocs()
	for b.Loop() {
		ops := make([]Op, n)
		for i := range ops {
			ops[i] = NewOp(put)
			q.Push(ops[i])
		}
		Answer(takeNext(&q), func(int) Outcome { return Outcome{} })
		for _, op := range ops {
			<-op.done
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/operation")
}

// An entry deletes, replaces and reads a bounded amount of values, however short its operations
// are.
func TestQueue_Take_Bounded(t *testing.T) {
	const records = 10 // that go with each session
	const parts = 20   // of each transaction
	read := &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Read{Read: &fsmpb.Read{Key: []byte("k")}}}
	for _, c := range []struct {
		op   *fsmpb.Op
		most int
	}{
		{&fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}}}}, 64 * MaxBytes / fsm.MaxValue / records},
		{&fsmpb.Op{Guards: []*fsmpb.Guard{{}}, Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}, Expired: true}}}, 64 * MaxBytes / fsm.MaxValue / records},
		{&fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{}}}, 1},
		{&fsmpb.Op{Kind: &fsmpb.Op_DeletePrefix{DeletePrefix: &fsmpb.DeletePrefix{}}}, 64 << 20 / fsm.MaxDeletedBytes},
		{&fsmpb.Op{Kind: &fsmpb.Op_Delete{Delete: &fsmpb.Delete{}}}, 64 << 20 / fsm.MaxValue},
		{&fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k")}}}, 128 << 20 / fsm.MaxValue},
		{&fsmpb.Op{Kind: &fsmpb.Op_CompareAndSwap{CompareAndSwap: &fsmpb.CompareAndSwap{Key: []byte("k")}}}, 128 << 20 / fsm.MaxValue},
		{&fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{If: slices.Repeat([]*fsmpb.Condition{{Key: []byte("k")}}, parts)}}}, 128 << 20 / fsm.MaxValue / parts},
		{&fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{Else: slices.Repeat([]*fsmpb.TxnOp{read}, parts)}}}, 128 << 20 / fsm.MaxValue / parts},
	} {
		var q Queue
		q.Init(new(Pacer), func(uint64) int { return records }, func([]byte) int { return fsm.MaxValue })
		for range 300 {
			q.Push(NewOp(c.op))
		}
		taken := 0
		for taken < 300 {
			n := len(takeNext(&q))
			if n == 0 || n > c.most {
				t.Fatalf("%v: an entry has %d, want 1 to %d", c.op, n, c.most)
			}
			taken += n
		}
	}
}

// takeNext takes the next entry as if there were enough bandwidth for it.
func takeNext(q *Queue) []Op {
	n, _ := q.NextBatchSize()
	return q.Take(n)
}

// Abandoned operations use no space in an entry. While callers' operations wait for bandwidth, an
// entry takes the other operations and the queue does not signal readiness.
func TestQueue_Take_WithoutRoom(t *testing.T) {
	const large = MaxBytes * 2 / 3
	var q Queue
	q.Init(new(Pacer), nil, nil)
	for i := range 4 {
		op := NewOp(&fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k"), Value: make([]byte, large)}}})
		q.Push(op)
		if i < 2 {
			op.state.Store(opAbandoned)
		}
	}
	q.Push(NewOp(&fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: []uint64{1}}}}))
	q.Push(NewOp(&fsmpb.Op{Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{}}}))
	if n, size := q.NextBatchSize(); n != 3 || size < large || size > MaxBytes {
		t.Errorf("an entry fits %d operations of %d bytes, want 3, of which two were given up, and little more than %d", n, size, large)
	}
	<-q.Ready
	if got := len(q.Take(0)); got != 2 || len(q.Ready) != 0 {
		t.Errorf("without room: took %d operations, want 2; woken: %v", got, len(q.Ready) != 0)
	}
	if got := len(q.Take(3)); got != 1 || len(q.Ready) != 1 {
		t.Errorf("with room: took %d operations, want 1; woken for the last: %v", got, len(q.Ready) != 0)
	}
}

// After a slow entry, the next entry covers up to four times as many sessions. Otherwise sessions
// could expire while waiting for their logged renewal after a failover.
func TestQueue_Take_SlowEntries(t *testing.T) {
	for took, want := range map[time.Duration]int{0: 1, 2 * sessionBatchTime: 2, time.Minute: 4} {
		q := Queue{took: took}
		q.Init(new(Pacer), nil, nil)
		for range 10 {
			q.Push(NewOp(&fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: make([]uint64, MaxSessions)}}}))
		}
		if got := len(takeNext(&q)); got != want {
			t.Errorf("after an entry that took %v: got %d renewals of %d sessions, want %d", took, got, MaxSessions, want)
		}
	}
}
