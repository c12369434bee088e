package gcra

import (
	"crypto/sha256"
	"iter"
	"maps"
	"math"
	"time"
)

const (
	// MaxKeys limits the buckets of one limiter in a table, so that it leaves room for others.
	MaxKeys = 100_000
	// MaxBuckets limits the buckets of all limiters in a table.
	MaxBuckets = 250_000
	// minSweepGap limits how often a flood of new keys makes a table search for room.
	minSweepGap = 250 * time.Millisecond
)

// A Name is the start of the SHA-256 of a limiter's name.
type Name [8]byte

// NameOf hashes a limiter's name.
func NameOf(name string) Name {
	sum := sha256.Sum256([]byte(name))
	return Name(sum[:])
}

// An ID identifies a bucket: a Name, and then the start of the SHA-256 of the key. Keys often come
// from clients, which can neither enlarge a bucket with a long key nor collide with another key.
type ID [24]byte

// ID returns the ID of a key's bucket.
func (n Name) ID(key string) (id ID) {
	sum := sha256.Sum256([]byte(key))
	copy(id[len(n):], sum[:])
	return id.Under(n)
}

// Under returns the ID of the same key in another limiter.
func (id ID) Under(n Name) ID {
	copy(id[:], n[:])
	return id
}

// A Table holds the buckets that are not full. The zero Table is empty and ready for use.
type Table struct {
	buckets   map[ID]Bucket
	overlays  map[ID][]*overlay // not handed over, so they start empty again on the next owner
	keys      map[Name]int      // the number of buckets of each limiter
	peak      int               // the most buckets that the map has held
	firstFull time.Duration     // no bucket is full before this time
	nextSweep time.Duration     // Put does not sweep before this time
}

// Len returns the number of buckets.
func (t *Table) Len() int { return len(t.buckets) }

// All iterates over the buckets.
func (t *Table) All() iter.Seq2[ID, Bucket] { return maps.All(t.buckets) }

// Get returns a bucket, or the zero Bucket and false.
func (t *Table) Get(id ID) (Bucket, bool) {
	b, ok := t.buckets[id]
	return b, ok
}

// Put stores a bucket. It returns false if the bucket is new and there is no room. No bucket is
// evicted before it is full, because that would grant its key another burst.
func (t *Table) Put(id ID, b Bucket, now time.Duration) bool {
	if _, ok := t.buckets[id]; !ok {
		name := Name(id[:])
		if !t.hasRoom(name) && now >= t.nextSweep {
			t.Sweep(now)
		}
		if !t.hasRoom(name) {
			return false
		}
		if t.buckets == nil {
			t.buckets, t.keys = map[ID]Bucket{}, map[Name]int{}
		}
		t.keys[name]++
	}
	t.buckets[id] = b
	t.firstFull = min(t.firstFull, b.FullAt())
	return true
}

func (t *Table) hasRoom(n Name) bool { return t.keys[n] < MaxKeys && t.Len() < MaxBuckets }

// Sweep removes the full buckets and releases their memory.
func (t *Table) Sweep(now time.Duration) {
	if now < t.firstFull {
		return
	}
	t.peak, t.firstFull, t.nextSweep = max(t.peak, t.Len()), math.MaxInt64, now+minSweepGap
	for id, b := range t.buckets {
		if at := b.FullAt(); at > now {
			t.firstFull = min(t.firstFull, at)
			continue
		}
		delete(t.buckets, id)
		delete(t.overlays, id)
		name := Name(id[:])
		t.keys[name]--
		if t.keys[name] == 0 {
			delete(t.keys, name)
		}
	}
	// A Go map keeps its memory after deletions, so copy the maps once they are mostly empty.
	if t.Len() <= t.peak/4 {
		t.buckets, t.keys, t.peak = maps.Collect(t.All()), maps.Collect(maps.All(t.keys)), t.Len()
		t.overlays = maps.Collect(maps.All(t.overlays))
	}
}
