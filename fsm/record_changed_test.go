package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// values lists the records at a revision, starting from a key. A nonzero limit bounds their number.
func values(t *testing.T, m *Machine, at Revision, from string, limit int) string {
	t.Helper()
	page, err := m.List(ListQuery{From: []byte(from), At: at, Limit: limit})
	if err != nil {
		t.Fatalf("list from %q at %d: %v", from, at, err)
	}
	var got []string
	for _, rec := range page.Records {
		got = append(got, fmt.Sprintf("%s=%s", rec.Key, rec.Value))
	}
	return strings.Join(got, " ")
}

// Each page of a listing reads only the changes since the previous page. Otherwise each page of a
// long listing in a busy shard would be slower than the last.
func TestMachine_List_ReadsChangesOnce(t *testing.T) {
	s := owned(t)
	s.do(putOp("a", "old"), putOp("b", "old"), putOp("c", "old"), putOp("d", "old"))
	at := s.m.Revision()
	s.do(putOp("a", "new"), putOp("c", "new"))
	if got, want := values(t, s.m, at, "", 1), "a=old"; got != want {
		t.Errorf("first page: got %s, want %s", got, want)
	}
	s.do(putOp("c", "newer"), deleteOp("d"))
	if err := s.db.Set(s.m.keyspace.gen.changeKey(nil, at+1, 0), []byte("not to be read again"), pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	if got, want := values(t, s.m, at, "a\x00", 0), "b=old c=old d=old"; got != want {
		t.Errorf("second page: got %s, want %s", got, want)
	}
}

// What the machine caches between the pages of a listing is not reused after a snapshot is
// restored.
func TestMachine_List_ForgetsAtRestore(t *testing.T) {
	shards := [2]*shard{owned(t), owned(t)}
	for i, changed := range []string{"b", "c"} {
		shards[i].do(putOp("a", "old"), putOp("b", "old"), putOp("c", "old"))
		shards[i].do(putOp(changed, "new"))
	}
	m := shards[0].m
	values(t, m, 3, "", 1)
	if err := m.Restore(bytes.NewReader(stream(t, shards[1].m)), nil); err != nil {
		t.Fatal(err)
	}
	if got, want := values(t, m, 3, "a\x00", 0), "b=old c=old"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The cache is bounded in count and in size, and keeps the entry of the latest page.
func TestChangedKeysCache_Bounded(t *testing.T) {
	var s changedKeysCache
	for at := range Revision(20) {
		s.put(&changedKeys{at: at, size: 1})
	}
	if n := len(s.all); n != maxListCacheEntries || s.all[n-1].at != 19 {
		t.Errorf("%d are kept, want the last %d", n, maxListCacheEntries)
	}
	s.put(&changedKeys{at: 20, size: maxListCacheBytes - 1})
	if n := len(s.all); n != 2 {
		t.Errorf("%d are kept beside a large one, want 2 in all", n)
	}
	s.put(&changedKeys{at: 21, size: maxListCacheBytes + 1})
	if n := len(s.all); n != 1 || s.all[0].at != 21 {
		t.Errorf("%d are kept after a very large one, want that alone", n)
	}
	s.evictBefore(22)
	if len(s.all) != 1 {
		t.Error("a lookback that the history still reaches was dropped")
	}
	s.evictBefore(23)
	if len(s.all) != 0 {
		t.Error("a lookback of a compacted revision is kept")
	}
}
