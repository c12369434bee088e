package node

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// An entry takes callers' operations first, up to its bounds, and then some of those on many sessions, never more sessions than maxMany but
// for a lone operation: neither kind holds up the other for longer than an entry.
func TestOpQueue_Take(t *testing.T) {
	renew := func(n int) *fsmpb.Op {
		return &fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: make([]uint64, n)}}}
	}
	expire := func(n int) *fsmpb.Op {
		return &fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: make([]uint64, n), Expired: true}}}
	}
	put := &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k")}}}
	var q opQueue
	q.init()
	q.length = func([]byte) int { return 0 }
	for range 10 {
		for _, op := range []*fsmpb.Op{renew(maxMany), expire(maxMany / 2), renew(maxMany / 2)} {
			q.push(newQueued(op))
		}
		q.push(newQueued(renew(1)))
	}
	for range maxGather + 10 {
		q.push(newQueued(put))
	}
	puts, sessions, entries := 0, 0, 0
	for len(q.ready) > 0 {
		<-q.ready
		of := 0
		ops := takeNext(&q)
		for i, x := range ops {
			n := concerns(x.op)
			if n == 0 {
				puts++
			}
			if n == 0 && i > 0 && concerns(ops[i-1].op) > 0 {
				t.Error("a caller's operation comes behind one on many sessions")
			}
			of += n
		}
		if of == 0 || of > maxMany {
			t.Errorf("entry %d of %d operations is on %d sessions, want 1 to %d", entries, len(ops), of, maxMany)
		}
		sessions += of
		if entries++; entries == 2 && puts != maxGather+10 {
			t.Errorf("callers' operations in two entries: got %d, want all %d", puts, maxGather+10)
		}
	}
	if want := 10 * (2*maxMany + 1); sessions != want {
		t.Errorf("sessions: got %d, want %d", sessions, want)
	}
	if op := newQueued(&fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}}}}); concerns(op.op) != 0 {
		t.Error("the end of a session by its holder is no caller's operation")
	}
}

// Who opens a session is in the next entry, however many other callers wait, but for those beyond maxMany.
func TestOpQueue_Take_OpensSessions(t *testing.T) {
	var q opQueue
	q.init()
	for range 3 {
		q.push(newQueued(&fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{}}})) // which fills an entry
	}
	for range maxMany + 1 {
		q.push(newQueued(&fsmpb.Op{Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{}}}))
	}
	for i, want := range []int{1 + maxMany, 1 + 1, 1} {
		if got := len(takeNext(&q)); got != want {
			t.Errorf("entry %d has %d operations, want %d", i, got, want)
		}
	}
}

// BenchmarkOpQueue gathers 512 operations into one entry and answers them, which is what group commit adds to each write.
func BenchmarkOpQueue(b *testing.B) {
	const n = 512
	put := &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k"), Value: make([]byte, 64)}}}
	var q opQueue
	q.init()
	q.length = func([]byte) int { return 0 }
	b.ReportAllocs()
	for b.Loop() {
		ops := make([]queuedOp, n)
		for i := range ops {
			ops[i] = newQueued(put)
			q.push(ops[i])
		}
		answer(takeNext(&q), func(int) opOutcome { return opOutcome{} })
		for _, op := range ops {
			<-op.done
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/operation")
}

// An entry deletes, replaces and reads a bounded amount of values, however short its operations are.
func TestOpQueue_Take_Bounded(t *testing.T) {
	const records = 10 // that go with each session
	const parts = 20   // of each transaction
	read := &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Read{Read: &fsmpb.Read{Key: []byte("k")}}}
	for _, c := range []struct {
		op   *fsmpb.Op
		most int
	}{
		{&fsmpb.Op{Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}}}}, maxEphemeral / records},
		{&fsmpb.Op{Guards: []*fsmpb.Guard{{}}, Kind: &fsmpb.Op_EndSessions{EndSessions: &fsmpb.EndSessions{Ids: []uint64{1}, Expired: true}}}, maxEphemeral / records},
		{&fsmpb.Op{Kind: &fsmpb.Op_EndFormer{EndFormer: &fsmpb.EndFormer{}}}, 1},
		{&fsmpb.Op{Kind: &fsmpb.Op_DeletePrefix{DeletePrefix: &fsmpb.DeletePrefix{}}}, 64 << 20 / fsm.MaxDeletedBytes},
		{&fsmpb.Op{Kind: &fsmpb.Op_Delete{Delete: &fsmpb.Delete{}}}, 64 << 20 / fsm.MaxValue},
		{&fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k")}}}, 128 << 20 / fsm.MaxValue},
		{&fsmpb.Op{Kind: &fsmpb.Op_CompareAndSwap{CompareAndSwap: &fsmpb.CompareAndSwap{Key: []byte("k")}}}, 128 << 20 / fsm.MaxValue},
		{&fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{If: slices.Repeat([]*fsmpb.Condition{{Key: []byte("k")}}, parts)}}}, 128 << 20 / fsm.MaxValue / parts},
		{&fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{Else: slices.Repeat([]*fsmpb.TxnOp{read}, parts)}}}, 128 << 20 / fsm.MaxValue / parts},
	} {
		var q opQueue
		q.init()
		q.ephemeral = func(uint64) int { return records }
		q.length = func([]byte) int { return fsm.MaxValue } // of what is written over
		for range 300 {
			q.push(newQueued(c.op))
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

// takeNext takes an entry, as where there is room for it.
func takeNext(q *opQueue) []queuedOp {
	n, _ := q.fits()
	return q.take(n)
}

// What was given up takes nothing of an entry. Without callers' operations, which wait for room, an entry takes the others, and nobody is woken for those that wait.
func TestOpQueue_Take_WithoutRoom(t *testing.T) {
	const large = maxGatherBytes * 2 / 3
	var q opQueue
	q.init()
	for i := range 4 {
		op := newQueued(&fsmpb.Op{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Key: []byte("k"), Value: make([]byte, large)}}})
		q.push(op)
		if i < 2 {
			op.state.Store(opAbandoned)
		}
	}
	q.push(newQueued(&fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: []uint64{1}}}}))
	q.push(newQueued(&fsmpb.Op{Kind: &fsmpb.Op_OpenSession{OpenSession: &fsmpb.OpenSession{}}}))
	if n, size := q.fits(); n != 3 || size < large || size > maxGatherBytes {
		t.Errorf("an entry fits %d operations of %d bytes, want 3, of which two were given up, and little more than %d", n, size, large)
	}
	<-q.ready
	if got := len(q.take(0)); got != 2 || len(q.ready) != 0 {
		t.Errorf("without room: took %d operations, want 2; woken: %v", got, len(q.ready) != 0)
	}
	if got := len(q.take(3)); got != 1 || len(q.ready) != 1 {
		t.Errorf("with room: took %d operations, want 1; woken for the last: %v", got, len(q.ready) != 0)
	}
}

// Where entries take long each is on more sessions, up to four times as many: else some of very many sessions that are renewed through the log after an owner's death would end
// before it was their turn.
func TestOpQueue_Take_SlowEntries(t *testing.T) {
	for took, want := range map[time.Duration]int{0: 1, 2 * manyTime: 2, time.Minute: 4} {
		q := opQueue{took: took}
		q.init()
		for range 10 {
			q.push(newQueued(&fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: &fsmpb.Renew{Ids: make([]uint64, maxMany)}}}))
		}
		if got := len(takeNext(&q)); got != want {
			t.Errorf("after an entry that took %v: got %d renewals of %d sessions, want %d", took, got, maxMany, want)
		}
	}
}

// Only many callers at a node that has other work are waited for as long as their entry took, and none for long however slow that was.
func TestOpQueue_Patience(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		answered   int
		busy       bool
		took, want time.Duration
	}{
		{crowdFrom, true, 4 * ms, 4 * ms}, {crowdFrom - 1, true, 4 * ms, ms}, {maxGather, false, 4 * ms, ms},
		{crowdFrom, true, time.Second, maxCrowdTime}, {crowdFrom, false, time.Second, maxGatherTime},
	} {
		q := opQueue{took: c.took}
		if got := q.patience(c.answered, c.busy); got != c.want {
			t.Errorf("%d answered after %v, busy %v: got %v, want %v", c.answered, c.took, c.busy, got, c.want)
		}
	}
}

// Callers who were answered are waited for while they keep coming, unless they are few or that holds up many others; and not at all once they are back.
func TestOpQueue_Gather(t *testing.T) {
	const d = time.Millisecond
	for name, c := range map[string]struct {
		turnout
		back, each int // of those answered: are in the queue at first, and come in the middle of each d
		want       time.Duration
	}{
		"AllAreBack":    {turnout{answered: 4, others: 2}, 4, 0, 0},
		"LastComes":     {turnout{answered: 4, others: 2}, 3, 1, d / 2},
		"NobodyComes":   {turnout{answered: 400}, 0, 0, d},
		"CrowdComes":    {turnout{answered: 400, others: 100}, 0, 100, 3*d + d/2},
		"CrowdIsSlow":   {turnout{answered: 400}, 0, 13, maxCrowdTime},
		"CrowdTrickles": {turnout{answered: 400}, 0, 12, d},
		"ManyOthers":    {turnout{answered: 400, others: 101}, 0, 100, d},
		"NoCrowd":       {turnout{answered: crowdFrom - 1}, 0, 1, d},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var q opQueue
				q.init()
				come := func(n int) {
					for range n {
						q.push(newQueued(&fsmpb.Op{}))
					}
				}
				come(c.others + c.back)
				for at := d / 2; at < 2*maxCrowdTime; at += d {
					defer time.AfterFunc(at, func() { come(c.each) }).Stop()
				}
				began := time.Now()
				if q.gather(t.Context(), c.turnout, d); time.Since(began) != c.want {
					t.Errorf("waited %v, want %v", time.Since(began), c.want)
				}
			})
		})
	}
}
