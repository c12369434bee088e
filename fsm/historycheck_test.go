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
func stored(t testing.TB, r pebble.Reader, sp space, from, to byte) (lines []string) {
	t.Helper()
	if err := eachBetween(r, sp.start(nil, from), sp.start(nil, to+1), func(suffix, value []byte) error {
		lines = append(lines, fmt.Sprintf("%q %x", suffix, value))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return lines
}

// checkIndexes checks that both indexes and the caches of records and emptied prefixes agree with
// the records. It also checks that the session of each ephemeral record is alive.
func checkIndexes(t testing.TB, m *Machine, sp space) {
	t.Helper()
	recs := allRecords(t, m, sp)
	remembered := maps.Clone(m.st.recent.old)
	if remembered == nil {
		remembered = map[string]*Record{}
	}
	maps.Copy(remembered, m.st.recent.young)
	for key, rec := range remembered {
		is, exists := recs[key]
		if exists != (rec != nil) || exists && string(appendRecord(nil, rec)) != string(appendRecord(nil, &is)) {
			t.Fatalf("check: record %q: remembered %+v, stored %+v", key, rec, is)
		}
	}
	for _, e := range m.st.emptied {
		var exist []string
		for key := range recs {
			if e.covers(key) {
				exist = append(exist, key)
			}
		}
		slices.Sort(exist)
		if !slices.Equal(exist, e.since) {
			t.Fatalf("check: records that begin with %q up to %q: remembered %q, stored %q", e.prefix, e.upto, e.since, exist)
		}
	}
	var want []string
	for _, rec := range recs {
		if rec.Session != 0 {
			if m.st.sessions[rec.Session] == nil {
				t.Fatalf("check: record %q goes with session %d, which is dead", rec.Key, rec.Session)
			}
			want = append(want, fmt.Sprintf("%q ", sp.ephemeral(nil, rec.Session, rec.Key)[spaceLen:]))
		}
		if rec.TTL != 0 {
			want = append(want, fmt.Sprintf("%q %x", sp.timed(nil, rec.Key)[spaceLen:], appendTimed(nil, &rec)))
		}
		if rec.Session != 0 && rec.TTL != 0 || rec.Age > rec.TTL || rec.Create > rec.Mod || rec.Version < 1 {
			t.Fatalf("check: record %+v", rec)
		}
	}
	slices.Sort(want)
	got := stored(t, m.db, sp, kindEphemeral, kindTimed)
	slices.Sort(got)
	if !slices.Equal(want, got) {
		t.Fatalf("check: indexes (-of the records +stored):\n%s", cmp.Diff(want, got))
	}
}

// allRecords reads all records in the most direct way.
func allRecords(t testing.TB, m *Machine, sp space) map[string]Record {
	t.Helper()
	recs := map[string]Record{}
	if err := eachBetween(m.db, sp.start(nil, kindRecord), sp.start(nil, kindRecord+1), func(suffix, value []byte) error {
		rec, err := decodeRecord(suffix[1:], value)
		recs[string(rec.Key)] = rec
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return recs
}

// checkHistory undoes the history from newest to oldest. Each change must lead from its recorded
// previous state to the state that followed, and no revision may be missing.
func checkHistory(t testing.TB, m *Machine) {
	t.Helper()
	sp := m.keyspace.sp
	recs := allRecords(t, m, sp)
	var changes []Change
	last, number := m.st.counters.oldest-1, uint32(0)
	if err := eachBetween(m.db, sp.start(nil, kindHistory), sp.start(nil, kindHistory+1), func(suffix, value []byte) error {
		rev, n, err := parseChange(suffix[1:])
		if err != nil {
			return err
		}
		if (rev != last+1 || n != 0) && (rev != last || n != number+1) {
			t.Fatalf("check: change %d.%d after %d.%d", rev, n, last, number)
		}
		last, number = rev, n
		c, err := decodeChange(rev, value)
		changes = append(changes, c)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if last != m.st.counters.revision {
		t.Fatalf("check: history ends at %d, the shard is at %d", last, m.st.counters.revision)
	}
	for _, c := range slices.Backward(changes) {
		key := string(c.Record.Key)
		rec, found := recs[key]
		if found == c.Deleted || found && !same(rec, c.Record) {
			t.Fatalf("check: change %d left %+v, there is %v, %+v", c.Revision, c, found, rec)
		}
		delete(recs, key)
		if c.Prev != nil {
			recs[key] = *c.Prev
		}
	}
}

// same compares records except for their ages, which the history does not keep.
func same(a, b Record) bool {
	return string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value) && a.Create == b.Create && a.Mod == b.Mod &&
		a.Version == b.Version && a.Session == b.Session && a.TTL == b.TTL
}
