package fsm

import "testing"

// New records leave the cache once the storage has them, without uncovering older cache entries.
func TestMachine_NewRecordsLeaveCache(t *testing.T) {
	s := newShard(t, Options{Lag: 1 << 20, Recent: 1 << 20})
	s.claim("a", 1)
	cache := &s.m.state.records
	s.do(deleteOp("a/0"))
	cache.evict(cache.size - 1) // The old generation now says that a/0 is absent.

	s.putNew("a/", maxCreated, "v")
	s.lazily(putOp("a/1", "while pending"))
	s.putNew("b/", maxPendingEdits, "v")
	if got := len(cache.young); got != 1 {
		t.Errorf("got %d cached records, want only the rewritten one", got)
	}
	s.lazily(putOp("a/0", "after the drop"))
	for _, key := range []string{"a/0", "a/1"} {
		if rec, err := s.m.Get([]byte(key)); err != nil || rec.Version != 2 {
			t.Errorf("%s: got version %d and error %v, want version 2", key, rec.Version, err)
		}
	}
}
