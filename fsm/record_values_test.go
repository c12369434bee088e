package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// written returns the number of bytes that fn makes the machine write.
func (s *shard) written(fn func()) int {
	before := s.db.Metrics().WAL.BytesIn
	fn()
	return int(s.db.Metrics().WAL.BytesIn - before)
}

// A long value is written once. Recording its age, deleting it and compacting it write no copy.
func TestMachine_Put_WritesValueOnce(t *testing.T) {
	const size, overhead = 64 << 10, 1 << 10
	s := format2(t, 0)
	for i := range 3 {
		if n := s.written(func() { s.do(ttlOp("k", strings.Repeat(fmt.Sprint(i), size), 1e9)) }); n > size+overhead {
			t.Errorf("put %d: wrote %d bytes for a value of %d", i, n, size)
		}
	}
	if n := s.m.ValueLength([]byte("k")); n != size {
		t.Errorf("ValueLength: got %d, want %d", n, size)
	}
	if n := s.written(func() { s.do(ageOp(ref("k", 3, 5)), deleteOp("k"), compactOp(5)) }); n > overhead {
		t.Errorf("age, delete and compact: wrote %d bytes", n)
	}
	if got := stored(t, s.db, s.m.keyspace.gen, kindRecord, kindValue); len(got) > 0 {
		t.Errorf("%d keys are left, want none", len(got))
	}
}

// Compact takes effect at once, but each entry deletes a bounded number of changes. Values of
// current records survive among long runs of replaced ones.
func TestMachine_Compact_InSteps(t *testing.T) {
	const step, n = 100, 1000
	s := format2(t, step)
	var ops []*fsmpb.Op
	for i := range n {
		key := "hot"
		if i%150 == 0 {
			key = fmt.Sprint("cold/", i)
		}
		ops = append(ops, putOp(key, long(fmt.Sprint(i))))
	}
	s.do(ops...)
	want := values(t, s.m, 0, "", 0)
	for op, left := compactOp(n+1), n; left > 0; op = sweepOp() {
		s.do(op)
		left -= 2 * step
		if got := len(stored(t, s.db, s.m.keyspace.gen, kindHistory, kindHistory)); got != left || s.m.NeedsSweep() != (left > 0) {
			t.Fatalf("got %d stored changes, needs sweep %v, want %d", got, s.m.NeedsSweep(), left)
		}
		if _, err := s.m.Changes(ChangesQuery{From: n}); !errors.Is(err, errCompacted) {
			t.Fatalf("changes: got %v, want errCompacted", err)
		}
	}
	if diff := cmp.Diff(want, values(t, s.m, 0, "", 0)); diff != "" {
		t.Errorf("records (-want +got):\n%s", diff)
	}
}

// Readers find separate values whether the change that wrote them is deferred or stored.
func TestMachine_Changes_DeferredValues(t *testing.T) {
	s := newShard(t, Options{FirstVersion: 2, Lag: 1 << 20})
	s.claim("a", 1)
	s.do(putOp("k", long("1")))
	s.m.state.records = recordCache{}
	s.applied(putOp("k", long("2")), putOp("k", long("3")))
	if !s.m.Lags() {
		t.Fatal("nothing is deferred")
	}
	page, err := s.m.Changes(ChangesQuery{From: 2})
	if err != nil || len(page.Changes) != 2 {
		t.Fatalf("got %+v, %v", page, err)
	}
	for i, c := range page.Changes {
		if string(c.Prev.Value) != long(fmt.Sprint(i+1)) || string(c.Record.Value) != long(fmt.Sprint(i+2)) {
			t.Errorf("change %d: got %.3s to %.3s", i, c.Prev.Value, c.Record.Value)
		}
	}
	if got := values(t, s.m, 2, "", 0); got != "k="+long("2") {
		t.Errorf("list at 2: got %.5s", got)
	}
}

// HistorySizes reports the sizes that the events reported, at both formats.
func TestMachine_HistorySizes(t *testing.T) {
	s := owned(t)
	events := s.applied(putOp("a", long("1")), putOp("a", "2"), raiseOp(2), putOp("a", long("3")), putOp("a", long("4")), deleteOp("a")).Events
	var want, got []string
	for _, e := range events {
		if e.Kind == Changed && e.Revision < 5 {
			want = append([]string{fmt.Sprint(e.Revision, e.Size)}, want...)
		}
	}
	err := s.m.HistorySizes(5, func(rev Revision, size uint32) bool {
		got = append(got, fmt.Sprint(rev, size))
		return true
	})
	if diff := cmp.Diff(want, got); diff != "" || err != nil || got[0] != fmt.Sprint(4, changeBytes+1+len(long("3"))) {
		t.Errorf("got %q, %v (-want +got):\n%s", got, err, diff)
	}
}

// A snapshot of format 2 that lacks a key, or has a value too many, is rejected.
func TestMachine_Restore_IncompleteFormat2(t *testing.T) {
	g := goldenFormat2(t)
	all := pairs(t, g.m)
	restore := func(skip int, extra []byte) error {
		var b bytes.Buffer
		e, _ := newSnapshotEncoder(&b, 2, 5)
		for i, p := range all {
			if i != skip {
				e.record(p.suffix, p.value)
			}
		}
		if extra != nil {
			e.record(extra, []byte(long("")))
		}
		e.finish()
		return newShard(t, Options{}).m.Restore(&b, nil)
	}
	if err := restore(-1, nil); err != nil {
		t.Fatal(err)
	}
	if err := restore(-1, g.m.keyspace.gen.valueKey(nil, historyPos{rev: 999})[prefixLen:]); !errors.Is(err, ErrCorrupt) {
		t.Errorf("value without a record: got %v, want ErrCorrupt", err)
	}
	for i, p := range all {
		if k := p.suffix[0]; k == kindValue || k == kindCleanup || k == kindRecord && p.value[0] == layoutExtended {
			if err := restore(i, nil); !errors.Is(err, ErrCorrupt) {
				t.Errorf("without %q: got %v, want ErrCorrupt", p.suffix, err)
			}
		}
	}
}
