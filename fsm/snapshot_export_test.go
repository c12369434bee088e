package fsm

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A recordVisitor passes records to a function and ignores all other items.
type recordVisitor func(Record)

func (recordVisitor) Job(ExportedJob) error       { return nil }
func (recordVisitor) Session(Token, string) error { return nil }
func (recordVisitor) Grant(ExportedGrant) error   { return nil }

func (visit recordVisitor) Record(r Record) error {
	visit(r)
	return nil
}

// export passes all records to visit, in pages of the given size.
func (s *shard) export(t *testing.T, size int, visit recordVisitor) {
	t.Helper()
	snapshot, err := s.m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	var position []byte
	for done := false; !done; done = position == nil {
		position, err = snapshot.Export(position, size, visit)
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The pages contain each record once, whatever their size. They omit the records of an ended
// session that are still stored.
func TestSnapshot_Export_Records(t *testing.T) {
	s := format2(t, 2)
	s.do(putOp("empty", ""), putOp("inline", "v"), putOp("separate", long("v")), ttlOp("timed", long("t"), 1e9))
	s.do(endOp(s.ephemerals("ended", 10, long("e"))))
	s.ephemerals("open", 3, "e")
	want, err := s.m.List(ListQuery{})
	if n := len(stored(t, s.db, s.m.keyspace.gen, kindRecord, kindRecord)); err != nil || n <= len(want.Records) {
		t.Fatalf("got %v and %d stored records, want more than the %d that are listed", err, n, len(want.Records))
	}
	for _, size := range []int{0, 1, 500, 1 << 20} {
		var got []Record
		s.export(t, size, func(r Record) { got = append(got, r.clone()) })
		if diff := cmp.Diff(want.Records, got); diff != "" {
			t.Errorf("pages of %d bytes (-want +got):\n%s", size, diff)
		}
	}
}

// Garbage from an export would make the heap of the whole process grow until its next collection.
func TestSnapshot_Export_CopiesNoValues(t *testing.T) {
	// The records stay in the memtable, because reading a table allocates in a build without cgo.
	// Many rounds outweigh what Pebble allocates only once.
	const records, size, rounds = 16, 8 << 10, 64
	const total = records * size * rounds
	// Under the race detector, Pebble's own checks copy values.
	limit := underRace[uint64](total/2, math.MaxUint64)
	for name, s := range map[string]*shard{"Inline": owned(t), "Separate": format2(t, 0)} {
		for i := range records {
			s.do(putOp(fmt.Sprint(i), strings.Repeat("v", size)))
		}
		var before, after runtime.MemStats
		exported := 0
		runtime.ReadMemStats(&before)
		for range rounds {
			s.export(t, 1<<20, func(r Record) { exported += len(r.Value) })
		}
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; exported != total || allocated > limit {
			t.Errorf("%s: allocated %d bytes to export %d, want at most %d to export %d", name, allocated, exported, limit, total)
		}
	}
}
