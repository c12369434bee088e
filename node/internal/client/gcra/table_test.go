package gcra

import (
	"encoding/binary"
	"testing"
	"time"
)

// A table refuses only new keys when it has no room, and full buckets make room.
func TestTable_Limits(t *testing.T) {
	var table Table
	put := func(limiter byte, key int, now time.Duration) bool {
		id := ID{limiter}
		binary.BigEndian.PutUint64(id[16:], uint64(key))
		return table.Put(id, Rate{1, time.Second, 1}.Empty(now), now)
	}
	for limiter, want := range []int{MaxKeys, MaxKeys, MaxBuckets - 2*MaxKeys} {
		got := 0
		for got <= want && put(byte(limiter), got, 0) {
			got++
		}
		if got != want {
			t.Fatalf("limiter %d: got room for %d keys, want %d", limiter, got, want)
		}
	}
	if !put(0, 0, time.Second/2) {
		t.Error("a known key was refused")
	}
	if ok := put(0, MaxKeys, time.Second); !ok || table.Len() != 2 || len(table.keys) != 1 {
		t.Errorf("after the refill: got %v with %d buckets of %d limiters, want true with 2 of 1", ok, table.Len(), len(table.keys))
	}
}
