package fsm

import (
	"fmt"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// The record cache stays within its bound under any writes, and keeps the records that are in
// constant use.
func TestMachine_Recent(t *testing.T) {
	s := owned(t)
	for i := range 300 {
		s.do(putOp("hot", fmt.Sprint(i)), putOp(fmt.Sprint("cold/", i), string(make([]byte, i*20))))
		size := 0
		for _, m := range []map[string]*row{s.m.state.records.young, s.m.state.records.old} {
			for key, rec := range m {
				size += cachedSize([]byte(key), rec)
			}
		}
		if size > 5*defaultRecent/2 {
			t.Fatalf("round %d: got %d bytes, want %d at most", i, size, 5*defaultRecent/2)
		}
		if rec, ok := s.m.state.records.get([]byte("hot")); !ok || string(rec.Value) != fmt.Sprint(i) {
			t.Fatalf("round %d: got %v, %v for the record that is always written", i, rec, ok)
		}
	}
	if _, ok := s.m.state.records.get([]byte("cold/0")); ok {
		t.Error("a record that was never used again is still remembered")
	}
	var most []*fsmpb.Op
	for i := range 4 {
		most = append(most, putOp(fmt.Sprint("large/", i), string(make([]byte, MaxValue))))
	}
	s.raw(batchEntry(s.stamp, most...))
	if n := len(s.m.state.records.young) + len(s.m.state.records.old); n != 0 {
		t.Errorf("got %d records remembered after a very large entry, want none", n)
	}
	checkMirror(t, s.m)
}
