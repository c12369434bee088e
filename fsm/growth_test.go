package fsm

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// fill puts n records whose keys begin with prefix.
func (s *shard) fill(prefix string, n, stride int) {
	var ops []*fsmpb.Op
	for i := 0; i < n; i += stride {
		ops = append(ops, putOp(fmt.Sprintf("%s%07d", prefix, i), "value"))
		if len(ops) == 1000 || i+stride >= n {
			s.applied(ops...)
			ops = nil
		}
	}
}

// listAll lists the records at a revision in pages, and returns their number.
func (s *shard) listAll(at Revision, limit int) (n int) {
	for q := (ListQuery{At: at, Limit: limit}); ; {
		page, err := s.m.List(q)
		if err != nil {
			s.t.Fatal(err)
		}
		n += len(page.Records)
		if !page.More {
			return n
		}
		q.From = append(page.Records[len(page.Records)-1].Key, 0)
	}
}

// The work of a listing, counted as allocated bytes, grows linearly with the number of records
// although a quarter of them have changed since its revision.
func TestMachine_List_Linear(t *testing.T) {
	perRecord := func(n int) float64 {
		s := format2(t, 0)
		s.fill("k", n, 1)
		at := s.m.Revision()
		s.fill("k", n, 4)
		if err := s.db.Flush(); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if got := s.listAll(at, 20); got != n {
			t.Fatalf("listed %d records, want %d", got, n)
		}
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
	}
	if small, large := perRecord(500), perRecord(8000); large > 2*small {
		t.Errorf("got %.0f bytes per record in a large listing, %.0f in a small one", large, small)
	}
}

// Ending one session visits only its own places in a long queue.
func TestMachine_EndSessions_LeavesQueueAlone(t *testing.T) {
	m, stamp, ids := crowd(t, 100, func(id Token) *fsmpb.Op { return lockOp(id, 2, "x") })
	l := m.state.locks[lockKey{name: "x"}]
	l.waiters[len(l.waiters)-1].gone = true // a scan of the queue would drop this waiter
	if _, err := m.Apply([]Entry{{m.Applied() + 1, encode(t, batchEntry(stamp, endOp(ids[0]), endOp(ids[5])))}}); err != nil {
		t.Fatal(err)
	}
	if got := len(l.waiters); got != 97 {
		t.Errorf("got %d waiters, want 97", got)
	}
}

// Many unfinished DeletePrefix calls each resume behind their last key, instead of skipping all the
// keys that they have deleted.
func TestState_Empty_KeepsUnfinishedRanges(t *testing.T) {
	st := newState(2, 0)
	for i := range 10 * maxClearedPrefixes {
		st.markCleared(fmt.Append(nil, "busy/", i), "upto")
		st.markCleared(fmt.Append(nil, "done/", i), "")
	}
	if n := len(st.cleared); n != 11*maxClearedPrefixes || st.clearedRangeOf([]byte("busy/0")) == nil {
		t.Errorf("got %d ranges, want all unfinished ones and %d others", n, maxClearedPrefixes)
	}
	for i := range 2 * maxClearedRanges {
		st.markCleared(fmt.Append(nil, "more/", i), "upto")
	}
	if n := len(st.cleared); n != maxClearedRanges {
		t.Errorf("got %d ranges, want %d", n, maxClearedRanges)
	}
}

// BenchmarkMachine_List_Changed lists 200,000 records, unchanged and after 50,000 have changed.
func BenchmarkMachine_List_Changed(b *testing.B) {
	s := format2(b, 0)
	s.fill("k", 200_000, 1)
	before := s.m.Revision()
	s.fill("k", 200_000, 4)
	for name, at := range map[string]Revision{"changed": before, "current": s.m.Revision()} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				s.listAll(at, 1000)
			}
		})
	}
}
