package fsm

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/google/go-cmp/cmp"
)

// stored returns the raw keys and values of a range of kinds.
func stored(t testing.TB, r pebble.Reader, sp generationPrefix, from, to byte) (lines []string) {
	t.Helper()
	if err := eachBetween(r, sp.key(nil, from), sp.key(nil, to+1), func(suffix, value []byte) error {
		lines = append(lines, fmt.Sprintf("%q %x", suffix, value))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return lines
}

// checkIndexes checks that both indexes and the caches of records and emptied prefixes agree with
// the records. It also checks that the session of each ephemeral record is alive or ending.
func checkIndexes(t testing.TB, m *Machine, sp generationPrefix) {
	t.Helper()
	recs := storedRecords(t, m, sp)
	remembered := maps.Clone(m.state.records.old)
	if remembered == nil {
		remembered = map[string]*row{}
	}
	maps.Copy(remembered, m.state.records.young)
	for key, rec := range remembered {
		is, exists := recs[key]
		if exists != (rec != nil) || exists && string(appendRecord(nil, recordOf(t, m, rec))) != string(appendRecord(nil, &is)) {
			t.Fatalf("check: record %q: remembered %+v, stored %+v", key, rec, is)
		}
	}
	for _, e := range m.state.cleared {
		var exist []string
		for key := range recs {
			if e.covers(key) {
				exist = append(exist, key)
			}
		}
		slices.Sort(exist)
		if !slices.Equal(exist, e.rewritten) {
			t.Fatalf("check: records that begin with %q up to %q: remembered %q, stored %q", e.prefix, e.upto, e.rewritten, exist)
		}
	}
	var want []string
	for _, rec := range recs {
		if rec.Session != 0 {
			if m.state.sessions[rec.Session] == nil && m.state.cleanups.bySession[rec.Session] == nil {
				t.Fatalf("check: record %q goes with session %d, which is dead", rec.Key, rec.Session)
			}
			want = append(want, fmt.Sprintf("%q ", sp.ephemeralKey(nil, rec.Session, rec.Key)[prefixLen:]))
		}
		if rec.TTL != 0 {
			want = append(want, fmt.Sprintf("%q %x", sp.ttlKey(nil, rec.Key)[prefixLen:], appendTimed(nil, &rec)))
		}
		if rec.Session != 0 && rec.TTL != 0 || rec.Age > rec.TTL || rec.Create > rec.Mod || rec.Version < 1 {
			t.Fatalf("check: record %+v", rec)
		}
	}
	slices.Sort(want)
	got := stored(t, m.db, sp, kindEphemeral, kindTTL)
	slices.Sort(got)
	if !slices.Equal(want, got) {
		t.Fatalf("check: indexes (-of the records +stored):\n%s", cmp.Diff(want, got))
	}
}

// recordOf returns the record of a row, with its value. It returns nil for a nil row.
func recordOf(t testing.TB, m *Machine, r *row) *Record {
	t.Helper()
	if r == nil {
		return nil
	}
	r, err := withValue(m.db, m.keyspace.gen, r)
	if err != nil {
		t.Fatal(err)
	}
	return &r.Record
}

// storedRecords reads all stored records, including dead ones, in the most direct way.
func storedRecords(t testing.TB, m *Machine, sp generationPrefix) map[string]Record {
	t.Helper()
	recs := map[string]Record{}
	if err := eachBetween(m.db, sp.key(nil, kindRecord), sp.key(nil, kindRecord+1), func(suffix, value []byte) error {
		rec, err := decodeRow(suffix[1:], value)
		if err == nil {
			recs[string(rec.Key)] = *recordOf(t, m, rec)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return recs
}

// allRecords reads the records of living sessions and those without a session.
func allRecords(t testing.TB, m *Machine, sp generationPrefix) map[string]Record {
	t.Helper()
	recs := storedRecords(t, m, sp)
	maps.DeleteFunc(recs, func(_ string, r Record) bool { return r.Session != 0 && m.state.sessions[r.Session] == nil })
	return recs
}

// checkHistory undoes the history from newest to oldest. Each change must lead from its recorded
// previous state to the state that followed, and no change may be missing. Every separate value
// must belong to a record that exists, or existed before a stored change.
func checkHistory(t testing.TB, m *Machine) {
	t.Helper()
	sp := m.keyspace.gen
	recs := storedRecords(t, m, sp)
	var changes []edit
	for e := range m.state.cleanups.order.all { // the changes that Sweep has yet to store
		n := e.next
		for key, rec := range recs {
			if rec.Session == e.session {
				changes, n = append(changes, edit{rev: e.rev, n: n, key: rec.Key, old: mustRow(t, m, key)}), n+1
				delete(recs, key)
			}
		}
	}
	if err := eachBetween(m.db, sp.key(nil, kindHistory), sp.key(nil, kindHistory+1), func(suffix, value []byte) error {
		rev, n, err := parseChangeKey(suffix[1:])
		if err != nil {
			return err
		}
		e, err := decodeEdit(rev, n, value)
		changes = append(changes, e)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(changes, func(a, b edit) int { return historyPos{a.rev, a.n}.compare(historyPos{b.rev, b.n}) })
	next, last, values := m.state.counters.firstStored(), m.state.counters.oldest-1, 0
	for i, e := range changes {
		if p := (historyPos{e.rev, e.n}); p != next && (i == 0 || p != historyPos{rev: last + 1}) {
			t.Fatalf("check: change %v, want %v or the next revision", p, next)
		}
		next, last = historyPos{e.rev, e.n + 1}, e.rev
		if e.old.separate() {
			values++
		}
	}
	if last != m.state.counters.revision {
		t.Fatalf("check: history ends at %d, the shard is at %d", last, m.state.counters.revision)
	}
	for key, rec := range recs {
		if len(rec.Value) >= minSeparate && mustRow(t, m, key).separate() {
			values++
		}
	}
	got := 0
	err := eachBetween(m.db, sp.key(nil, kindValue), sp.end(), func([]byte, []byte) error { got++; return nil })
	if err != nil || got != values {
		t.Fatalf("check: %d separate values are stored, %d are needed: %v", got, values, err)
	}
	for _, e := range slices.Backward(changes) {
		key := string(e.key)
		rec, found := recs[key]
		if found != (e.rec != nil) || found && !same(rec, *recordOf(t, m, e.rec)) {
			t.Fatalf("check: change %d left %+v, there is %v, %+v", e.rev, e.rec, found, rec)
		}
		delete(recs, key)
		if e.old != nil {
			recs[key] = *recordOf(t, m, e.old)
		}
	}
}

func mustRow(t testing.TB, m *Machine, key string) *row {
	t.Helper()
	r, err := getRow(m.db, m.keyspace.gen, []byte(key))
	if r == nil {
		t.Fatalf("read %q: %v", key, err)
	}
	return r
}

// same compares records except for their ages, which the history does not keep.
func same(a, b Record) bool {
	return string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value) && a.Create == b.Create && a.Mod == b.Mod &&
		a.Version == b.Version && a.Session == b.Session && a.TTL == b.TTL
}
