package fsm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// After any entry or snapshot, the next Get of each record matches storage, even if the record was
// cached.
func TestMachine_Get_SeesAllChanges(t *testing.T) {
	_, es, _ := generate(t, 11, 300)
	s := newShard(t, Options{})
	known := map[string]bool{}
	changed := 0
	check := func(after string) {
		t.Helper()
		for _, rec := range allRecords(t, s.m, s.m.keyspace.gen) {
			known[string(rec.Key)] = true
		}
		for key := range known {
			want, wantErr := s.m.GetAt([]byte(key), 0) // never cached
			for range 2 {                              // the second read is cached
				if got, err := s.m.Get([]byte(key)); !errors.Is(err, wantErr) || !cmp.Equal(got, want) {
					t.Fatalf("after %s, %q: got %+v, %v, want %+v, %v", after, key, got, err, want, wantErr)
				}
			}
		}
	}
	for _, e := range es {
		before := s.m.Revision()
		if _, err := s.m.Apply([]Entry{e}); err != nil {
			t.Fatal(err)
		}
		if s.m.Revision() != before {
			changed++
		}
		check(fmt.Sprint("entry ", e.Index))
	}
	if changed < 50 || len(known) < 5 {
		t.Errorf("%d changes of %d keys: the log tests nothing", changed, len(known))
	}
	other := owned(t)
	for key := range known {
		other.raw(batchEntry(other.stamp, putOp(key, "restored")))
	}
	if err := s.m.Restore(newSlowReader(stream(t, other.m)), nil); err != nil {
		t.Fatal(err)
	}
	check("a snapshot")
}

// A value read during a write is not cached. It may predate the write, while another record already
// shows the write.
func TestReadCache_DuringAWrite(t *testing.T) {
	var c readCache
	stored := "before"
	get := func() string {
		rec, err := c.get(generationPrefix{}, []byte("k"), func() (Record, error) { return Record{Key: []byte("k"), Value: []byte(stored)}, nil })
		if err != nil {
			t.Fatal(err)
		}
		return string(rec.Value)
	}
	if err := c.invalidateDuring(func() error {
		get()
		stored = "after"
		if got := get(); got != stored {
			t.Errorf("during the write: got %q, want %q", got, stored)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	get()
	stored = "not looked at"
	if got := get(); got != "after" {
		t.Errorf("the record was read again, as %q", got)
	}
}

// Concurrently with Apply, each reader sees the records of one entry change together, never goes
// back in time, and sees every Apply that has returned.
func TestMachine_Get_BesideApply(t *testing.T) {
	s := owned(t)
	var mu sync.Mutex // guards applied
	applied := 0
	put := func(n int) {
		value := strconv.Itoa(n)
		s.raw(batchEntry(s.stamp, putOp("a", value), putOp("b", value)))
		mu.Lock()
		defer mu.Unlock()
		applied = n
	}
	put(0)
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for i := range 3 {
		readers.Go(func() { // stops at the end
			last := 0
			for k := i; ; k++ {
				select {
				case <-stop:
					return
				default:
				}
				mu.Lock()
				least := applied
				mu.Unlock()
				rec, err := s.m.Get([]byte{"ab"[k%2]})
				n, bad := strconv.Atoi(string(rec.Value))
				if err != nil || bad != nil || n < max(last, least) {
					t.Errorf("got %d, %v, after %d was seen and %d applied", n, errors.Join(err, bad), last, least)
					return
				}
				last = n
			}
		})
	}
	for n := range underRace(5000, 500) {
		put(n + 1)
	}
	close(stop)
	readers.Wait()
}

// The cache owns its data, so a caller that modifies a record or its key does not affect it. Large
// records are not cached.
func TestMachine_Get_Owned(t *testing.T) {
	s := owned(t)
	s.do(putOp("k", "value"), putOp("large", strings.Repeat("v", readBytes)))
	key := []byte("k")
	for range 3 {
		rec, err := s.m.Get(key)
		if err != nil || string(rec.Value) != "value" {
			t.Fatalf("got %q, %v", rec.Value, err)
		}
		clear(rec.Value)
		if string(rec.Key) != "k" {
			t.Errorf("got key %q", rec.Key)
		}
		key[0] = 'x'
		key = []byte("k")
	}
	if _, err := s.m.Get([]byte("large")); err != nil {
		t.Fatal(err)
	}
	held := 0
	for i := range s.m.readCache.slots {
		if s.m.readCache.slots[i].Load() != nil {
			held++
		}
	}
	if held != 1 {
		t.Errorf("%d records are remembered, want the small one", held)
	}
}
