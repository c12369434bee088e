package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// putNew creates n records in one entry, without flushing them.
func (s *shard) putNew(prefix string, n int, value string) {
	var ops []*fsmpb.Op
	for i := range n {
		ops = append(ops, putOp(fmt.Sprint(prefix, i), value))
	}
	s.lazily(ops...)
}

// checkFilter checks that the filter calls no existing record absent.
func (s *shard) checkFilter() {
	s.t.Helper()
	if err := s.m.Flush(); err != nil {
		s.t.Fatal(err)
	}
	gen := s.m.keyspace.gen
	if err := eachBetween(s.db, gen.key(nil, kindRecord), gen.key(nil, kindRecord+1), func(suffix, _ []byte) error {
		if s.m.state.filter.absent(suffix[1:]) {
			return fmt.Errorf("the filter calls %q absent", suffix[1:])
		}
		return nil
	}); err != nil {
		s.t.Fatal(err)
	}
}

// The filter starts only after many new keys, includes those that are not in the storage yet, and
// then answers without the storage.
func TestKeyFilter_Start(t *testing.T) {
	s := newShard(t, Options{Lag: 1 << 20})
	s.claim("a", 1)
	s.putNew("pending/", filterAfter, "v")
	if started, pending := s.m.state.filter.keys != nil, len(s.m.loadPending()); started || pending != filterAfter {
		t.Fatalf("got started = %v and %d pending records, want false and %d", started, pending, filterAfter)
	}
	s.putNew("later/", 10, "v")
	s.checkFilter()
	known := 0
	for i := range 100 {
		if s.m.state.filter.absent(fmt.Append(nil, "other/", i)) {
			known++
		}
	}
	if known < 90 {
		t.Errorf("got %d of 100 keys known to be absent, want at least 90", known)
	}
}

// A restored machine forgets its filter. While it builds another in steps, and afterwards, it
// behaves like a machine without one.
func TestKeyFilter_Restore(t *testing.T) {
	o := Options{Lag: 1 << 20, Recent: 8 << 10}
	plain, s := newShard(t, o), newShard(t, o)
	plain.claim("a", 1)
	s.claim("a", 1)
	for i := range 4 {
		plain.putNew(fmt.Sprint(i, "/"), 200, strings.Repeat("v", 3<<10))
		s.putNew(fmt.Sprint("replaced/", i, "/"), 200, "v")
	}
	plain.checkFilter()
	if err := s.m.Restore(bytes.NewReader(stream(t, plain.m)), nil); err != nil {
		t.Fatal(err)
	}
	random, steps := rand.New(rand.NewPCG(1, 2)), 0
	for range 150 {
		var ops []*fsmpb.Op
		for range 4 {
			key := func() string { return fmt.Sprint(random.IntN(4), "/", random.IntN(400)) }
			ops = append(ops, putOp(key(), "w"), deleteOp(key()), txnOp(nil, part(addOp(key(), 1))))
		}
		plain.m.state.filter = keyFilter{}
		plain.lazily(ops...)
		s.lazily(ops...)
		if s.m.state.filter.next != nil {
			steps++
			s.checkFilter()
		}
	}
	s.checkFilter()
	if complete := s.m.state.filter.complete; steps < 2 || !complete {
		t.Errorf("got complete = %v after %d steps, want true after several", complete, steps)
	}
	if got, want := hash(t, s.m), hash(t, plain.m); got != want {
		t.Errorf("got hash %x, want %x", got, want)
	}
}

// Keys that come and go do not fill the filter for ever.
func TestKeyFilter_Deletions(t *testing.T) {
	s := owned(t)
	f := keyFilter{misses: filterAfter}
	f.extend(s.db, s.m.keyspace.gen, nil)
	for range minStaleKeys + 1 {
		f.noteEdit(&edit{key: []byte("k"), rec: &row{}})
		f.noteEdit(&edit{key: []byte("k"), old: &row{}})
	}
	if f.keys != nil || f.absent([]byte("other")) {
		t.Error("the filter did not start over")
	}
}
