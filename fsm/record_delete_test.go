package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// DeletePrefix removes exactly the keys with its prefix, and nothing that is stored next to them.
func TestMachine_DeletePrefix(t *testing.T) {
	for _, c := range []struct{ prefix, stays, events string }{
		{"a/", "a a0 b \xff \xff\xff \xff\xffx", "-a/ 10, -a/1 10, -a/\xff 10"},
		{"a", "b \xff \xff\xff \xff\xffx", "-a 10, -a/ 10, -a/1 10, -a/\xff 10, -a0 10"},
		{"a/1", "a a/ a/\xff a0 b \xff \xff\xff \xff\xffx", "-a/1 10"},
		{"a/1/", "a a/ a/1 a/\xff a0 b \xff \xff\xff \xff\xffx", ""},
		{"\xff", "a a/ a/1 a/\xff a0 b", "-\xff 10, -\xff\xff 10, -\xff\xffx 10"},
		{"\xff\xff", "a a/ a/1 a/\xff a0 b \xff", "-\xff\xff 10, -\xff\xffx 10"},
		{"", "", "-a 10, -a/ 10, -a/1 10, -a/\xff 10, -a0 10, -b 10, -\xff 10, -\xff\xff 10, -\xff\xffx 10"},
		{strings.Repeat("\xff", MaxKey), "a a/ a/1 a/\xff a0 b \xff \xff\xff \xff\xffx", ""},
	} {
		s := owned(t)
		neighbour, err := Open(s.db, 8, 3, Options{})
		if err != nil {
			t.Fatal(err)
		}
		other := &shard{t: t, db: s.db, m: neighbour}
		other.claim("a", 1)
		other.do(putOp("a/", ""), putOp("\xff", ""))
		id := s.session("n")
		s.do(lockOp(id, 1, "a/"), lockOf(fsmpb.Lock_JOB, id, 2, "a/"))
		for _, k := range []string{"a/", "a", "b", "a/1", "a/\xff", "a0", "\xff", "\xff\xff", "\xff\xffx"} {
			s.do(putOp(k, "v"))
		}
		res := s.want(fsmpb.Result_OK, prefixOp(c.prefix))
		n := strings.Count(c.events, "-")
		if int(res.Deleted) != n || res.More || (res.Revision == 10) != (n > 0) || s.changes() != c.events {
			t.Errorf("%q: got %v, events %q; want %q", c.prefix, res, s.changes(), c.events)
		}
		s.wantKeys(c.stays)
		other.wantKeys("a/ \xff")
		if res := s.want(fsmpb.Result_OK, prefixOp(c.prefix)); res.Deleted != 0 || res.Revision != 0 || res.More {
			t.Errorf("%q again: got %v", c.prefix, res)
		}
	}
}

// One DeletePrefix removes at most the first maxDeleted records, whether they existed before or
// were written in the same entry. The next DeletePrefix continues from there.
func TestMachine_DeletePrefix_Most(t *testing.T) {
	for _, over := range []int{-1, 0, 1, maxDeleted + 7} {
		for _, atOnce := range []bool{false, true} {
			s := owned(t)
			var ops []*fsmpb.Op
			for i := range maxDeleted + over {
				ops = append(ops, putOp(fmt.Sprintf("p/%05d", i), "v"))
			}
			if !atOnce {
				s.do(ops...)
				ops = nil
			}
			results := s.do(append(ops, prefixOp("p/"))...)
			res := results[len(results)-1]
			want := min(maxDeleted, maxDeleted+over)
			if int(res.Deleted) != want || res.More != (over > 0) {
				t.Errorf("%d over: got %d, more %v; want %d", over, res.Deleted, res.More, want)
			}
			if page, err := s.m.List(ListQuery{}); err != nil || len(page.Records) != max(over, 0) ||
				over > 0 && string(page.Records[0].Key) != fmt.Sprintf("p/%05d", maxDeleted) {
				t.Errorf("%d over: left %d records, %v; want the last %d", over, len(page.Records), err, over)
			}
			for i := 0; res.More; i++ {
				res = s.want(fsmpb.Result_OK, prefixOp("p/"))
				if i > 2 {
					t.Fatal("it never ends")
				}
			}
			s.wantKeys("")
		}
	}
}

// The cache of the keys that a DeletePrefix left behind is dropped when too many keys are written
// under the prefix, or when other prefixes are emptied. In both cases the next DeletePrefix removes
// everything.
func TestMachine_DeletePrefix_Forgets(t *testing.T) {
	s := owned(t)
	var puts []*fsmpb.Op
	for i := range maxRewrittenBytes / MaxKey {
		puts = append(puts, putOp(fmt.Sprintf("p/%0*d", MaxKey-2, i), ""))
	}
	for i, c := range []struct {
		ops   []*fsmpb.Op
		knows bool
	}{{nil, true}, {puts, true}, {append(puts, putOp("p/more", "")), false}, {[]*fsmpb.Op{prefixOp("a"), prefixOp("b"), prefixOp("c"), prefixOp("d")}, false}} {
		s.do(append([]*fsmpb.Op{prefixOp("p/")}, c.ops...)...)
		checkMirror(t, s.m)
		if knows := s.m.state.clearedRangeOf([]byte("p/")) != nil; knows != c.knows || len(s.m.state.cleared) > maxClearedPrefixes {
			t.Errorf("%d: got %v of %d prefixes, want %v", i, knows, len(s.m.state.cleared), c.knows)
		}
		want := len(c.ops)
		if i == 3 {
			want = 0
		}
		if res := s.want(fsmpb.Result_OK, prefixOp("p/")); int(res.Deleted) != want {
			t.Errorf("%d: got %d removed, want %d", i, res.Deleted, want)
		}
		s.wantKeys("")
	}
}

// Compact discards the same changes whether it deletes them one by one or all at once, including
// the changes of its own entry.
func TestMachine_Compact_Few(t *testing.T) {
	for _, n := range []int{1, maxPointDeletes, maxPointDeletes + 1} {
		s := owned(t)
		s.do(putOp("k", "0"))
		var ops []*fsmpb.Op
		for range n {
			ops = append(ops, putOp("k", "v"))
		}
		s.do(append(ops, compactOp(Revision(n+1)))...)
		if got := len(stored(t, s.db, s.m.keyspace.gen, kindHistory, kindHistory)); got != 1 {
			t.Errorf("%d changes: got %d left, want the last", n, got)
		}
	}
}

// Large values end a DeletePrefix earlier, but it always removes at least one record.
func TestMachine_DeletePrefix_Bytes(t *testing.T) {
	const most = MaxDeletedBytes / MaxValue
	for _, c := range []struct {
		records, last int // last is the size of the last record
		want          uint64
	}{{most, MaxValue, most}, {most + 1, 0, most + 1}, {most + 1, 1, most}} {
		s := owned(t)
		var ops []*fsmpb.Op
		for i := range c.records {
			size := MaxValue
			if i == c.records-1 {
				size = c.last
			}
			ops = append(ops, putOp(fmt.Sprint("p/", i), strings.Repeat("v", size)))
		}
		s.raw(batchEntry(s.stamp, ops...))
		if res := s.want(fsmpb.Result_OK, prefixOp("p/")); res.Deleted != c.want || res.More != (int(c.want) < c.records) {
			t.Errorf("%d records, the last of %d: got %d, more %v; want %d", c.records, c.last, res.Deleted, res.More, c.want)
		}
	}
}

// Compact permanently discards exactly the history before a revision. It never moves backward or
// beyond the next revision.
func TestMachine_Compact(t *testing.T) {
	s := owned(t)
	s.want(fsmpb.Result_OK, compactOp(0))
	s.want(fsmpb.Result_OK, compactOp(1))
	s.want(fsmpb.Result_INVALID, compactOp(2))
	for i := range 5 {
		s.do(putOp("k", fmt.Sprint(i)))
	}
	for _, c := range []struct {
		to     Revision
		status fsmpb.Result_Status
		oldest Revision
	}{
		{0, fsmpb.Result_OK, 1}, {1, fsmpb.Result_OK, 1}, {2, fsmpb.Result_OK, 2}, {1, fsmpb.Result_OK, 2}, {4, fsmpb.Result_OK, 4}, {7, fsmpb.Result_INVALID, 4},
		{1 << 63, fsmpb.Result_INVALID, 4}, {^Revision(0), fsmpb.Result_INVALID, 4}, {5, fsmpb.Result_OK, 5}, {6, fsmpb.Result_OK, 6}, {6, fsmpb.Result_OK, 6},
	} {
		s.want(c.status, compactOp(c.to))
		again, err := Open(s.db, 7, 3, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if s.m.Oldest() != c.oldest || again.Oldest() != c.oldest || s.last.Events != nil || s.m.Revision() != 5 {
			t.Errorf("compact to %d: got oldest %d, opened again %d; want %d", c.to, s.m.Oldest(), again.Oldest(), c.oldest)
		}
		var compacted *CompactedError
		if _, err := s.m.Changes(ChangesQuery{From: c.oldest - 1}); !errors.Is(err, errCompacted) || !errors.As(err, &compacted) || compacted.Oldest != c.oldest {
			t.Errorf("changes from %d: got %v, want *CompactedError of %d", c.oldest-1, err, c.oldest)
		}
		page, err := s.m.Changes(ChangesQuery{From: c.oldest})
		if err != nil || len(page.Changes) != int(6-c.oldest) {
			t.Errorf("changes from %d: got %+v, %v; want all that are left", c.oldest, page, err)
		}
		if got := len(stored(t, s.db, s.m.keyspace.gen, kindHistory, kindHistory)); got != int(6-c.oldest) {
			t.Errorf("stored: got %d changes, want %d", got, 6-c.oldest)
		}
	}
	s.do(putOp("k", "on"))
	if page, err := s.m.Changes(ChangesQuery{From: 6}); err != nil || len(page.Changes) != 1 || string(page.Changes[0].Prev.Value) != "4" {
		t.Errorf("changes from 6: got %+v, %v", page, err)
	}
}

// Replicas finds each replica that has data, once, and none that was destroyed.
func TestReplicas(t *testing.T) {
	s := owned(t)
	for range 5 {
		s.do(putOp("k", "v"))
	}
	for _, r := range [][2]uint64{{1, 7}, {3, 1}, {3, 16}} {
		m, err := Open(s.db, r[0], r[1], Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	find := func() (all [][2]uint64) {
		if err := Replicas(s.db, func(shard, replica uint64) { all = append(all, [2]uint64{shard, replica}) }); err != nil {
			t.Fatal(err)
		}
		return all
	}
	before := find()
	if len(before) != 4 {
		t.Errorf("got %v, want four", before)
	}
	if err := Destroy(s.db, 3, 1); err != nil {
		t.Fatal(err)
	}
	if after := find(); len(after) != 3 || slices.Contains(after, [2]uint64{3, 1}) {
		t.Errorf("after the end of replica 1 of shard 3: got %v of %v", after, before)
	}
}
