package fsm

import (
	"bytes"
	"slices"
	"sync"

	"github.com/google/btree"
)

// Limits of a changedKeysCache.
const (
	maxListCacheEntries = 8
	maxListCacheBytes   = 32 << 20 // of all, unless the newest alone is larger
	firstChangeBytes    = 64       // approximate overhead per key
)

// A firstChange is the earliest change of a key after the revision of a listing. Its previous
// record is the record that the listing must return.
type firstChange struct {
	key string
	historyPos
	existed bool // there was a record before
}

// A changedKeys records which keys of a range have changed since a revision. Every page of a
// listing needs one. A page that reuses the previous page's changedKeys reads only newer changes,
// and visits only the changed keys that fall within the page.
type changedKeys struct {
	at, upTo Revision    // the history was read after at, up to and including upTo
	seen     viewVersion // of the last view that was read
	bounds   ListQuery   // the range; only From and To are set
	changes  *btree.BTreeG[firstChange]
	size     int // approximate size in bytes
}

// A viewVersion orders the views of one machine. Within one revision the number of dead records
// only falls, and nothing else changes.
type viewVersion struct {
	rev  Revision
	dead int
}

func (p viewVersion) precedes(q viewVersion) bool {
	return p.rev < q.rev || p.rev == q.rev && p.dead > q.dead
}

func (v view) version() viewVersion {
	p := viewVersion{rev: v.counters.revision}
	for sc := range v.cleanups.order.all {
		p.dead += int(sc.remaining)
	}
	return p
}

// update reads the changes that ck has not seen. It keeps no values, because a page needs few of
// them.
func (ck *changedKeys) update(v view) error {
	from := ck.upTo + 1
	ck.seen = v.version()
	ck.upTo = v.cleanups.completeRevision(from, v.counters.revision) // an incomplete revision has to be read again
	return v.eachChange(from, 0, func(rev Revision, n uint32, stored []byte) (bool, error) {
		key, flags, err := peekChange(stored)
		if err != nil || !ck.bounds.covers(key) {
			return true, err
		}
		if fc := (firstChange{string(key), historyPos{rev, n}, flags&flagHasOld != 0}); !ck.changes.Has(fc) {
			ck.changes.ReplaceOrInsert(fc)
			ck.size += len(key) + firstChangeBytes
		}
		return true, nil
	})
}

// next returns the entry of q's range that follows the key after in q's direction. An empty after
// means the start of the range. The result has an empty key if there is none.
func (ck *changedKeys) next(q *ListQuery, after string) (next firstChange) {
	visit := func(fc firstChange) bool {
		if fc.key == after {
			return true
		}
		if q.covers([]byte(fc.key)) {
			next = fc
		}
		return false
	}
	switch {
	case !q.Reverse:
		ck.changes.AscendGreaterOrEqual(firstChange{key: max(after, string(q.From))}, visit)
	case after == "" && len(q.To) == 0:
		ck.changes.Descend(visit)
	default:
		if after == "" {
			after = string(q.To)
		}
		ck.changes.DescendLessOrEqual(firstChange{key: after}, visit)
	}
	return next
}

// A changedKeysCache keeps the changedKeys of the latest unfinished listings. An entry is either in
// the cache or used by one listing, never both. The cache affects only speed.
type changedKeysCache struct {
	mu  sync.Mutex // guards all
	all []*changedKeys
}

// take removes and returns the cached entry for a query, or returns a new entry. It returns none
// that has seen changes beyond now. The caller owns the entry until it calls put.
func (s *changedKeysCache) take(q ListQuery, now viewVersion) *changedKeys {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, ck := range s.all {
		from, to := ck.bounds.From, ck.bounds.To
		endsWithin := len(to) == 0 || len(q.To) > 0 && bytes.Compare(q.To, to) <= 0
		within := bytes.Compare(from, q.From) <= 0 && endsWithin
		if within && ck.at == q.At && !now.precedes(ck.seen) {
			s.all = slices.Delete(s.all, i, i+1)
			return ck
		}
	}
	return &changedKeys{
		at: q.At, upTo: q.At, bounds: ListQuery{From: bytes.Clone(q.From), To: bytes.Clone(q.To)},
		changes: btree.NewG(treeDegree, func(a, b firstChange) bool { return a.key < b.key }),
	}
}

// put caches ck, and evicts the oldest entries if they are too many or too large. It keeps ck
// whatever its size, because every page of its listing would otherwise read the whole history.
func (s *changedKeysCache) put(ck *changedKeys) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, ck)
	size := ck.size
	for i := len(s.all) - 2; i >= 0; i-- {
		size += s.all[i].size
		if size > maxListCacheBytes || len(s.all)-i > maxListCacheEntries {
			s.all = slices.Delete(s.all, 0, i+1)
			return
		}
	}
}

// evictBefore drops the entries whose revision cannot be read from a history that begins at oldest.
func (s *changedKeysCache) evictBefore(oldest Revision) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(ck *changedKeys) bool { return ck.at+1 < oldest })
}
