package fsm

import (
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// The hash covers each record once, although it uses several iterators, and ignores later writes.
func TestSnapshot_Hash(t *testing.T) {
	s := owned(t)
	gen, err := currentGeneration(s.db, s.m.shard, s.m.replica)
	if err != nil {
		t.Fatal(err)
	}
	set := func(name byte) {
		if err := s.db.Set(append(gen.key(nil, kindCounters), name), make([]byte, 1<<20), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	for name := range byte(9) {
		set(name)
	}
	pinned, err := s.m.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	defer pinned.Close()
	want := xxhash.New()
	eachRecord(s.db, gen, func(suffix, value []byte) error {
		_, err := want.Write(appendBytes(appendBytes(nil, suffix), value))
		return err
	})
	set(9)
	if got, err := pinned.Hash(nil); got != want.Sum64() || err != nil {
		t.Errorf("got %x, %v, want %x", got, err, want.Sum64())
	}
}
