package fsm

import (
	"bytes"
	"slices"
	"sync"

	"github.com/google/btree"
)

// Bounds of what a machine remembers for the next pages of listings.
const (
	maxLookbacks     = 8
	maxLookbackBytes = 32 << 20 // of all, unless the newest alone is larger
	undoBytes        = 64       // approximate overhead per key
)

// An undo names the first change of a key after the revision of a listing.
type undo struct {
	key string
	place
	had bool // there was a record before
}

// A lookback records which keys of a range have changed since a revision. Every page of a listing
// needs one. A page that reuses the previous page's lookback reads only newer changes, and visits
// only the changed keys that fall within the page.
type lookback struct {
	at, upTo Revision  // the history was read after at, up to and including upTo
	seen     progress  // of the last view that was read
	keys     ListQuery // the range; only From and To are set
	undos    *btree.BTreeG[undo]
	size     int // approximate size in bytes
}

// progress orders the views of one machine. Within one revision, only dead records are removed.
type progress struct {
	rev  Revision
	dead int
}

func (p progress) precedes(q progress) bool {
	return p.rev < q.rev || p.rev == q.rev && p.dead > q.dead
}

func (v view) progress() progress {
	p := progress{rev: v.now.revision}
	for e := range v.endings.order.all {
		p.dead += int(e.left)
	}
	return p
}

// update reads the changes that b has not seen. It keeps no values, because a page needs few of
// them.
func (b *lookback) update(v view) error {
	from := b.upTo + 1
	b.seen = v.progress()
	b.upTo = v.endings.complete(from, v.now.revision) // an incomplete revision has to be read again
	return v.eachChange(from, 0, func(rev Revision, n uint32, stored []byte) (bool, error) {
		key, flags, err := peekChange(stored)
		if err != nil || !b.keys.covers(key) {
			return true, err
		}
		if u := (undo{string(key), place{rev, n}, flags&changedFrom != 0}); !b.undos.Has(u) {
			b.undos.ReplaceOrInsert(u)
			b.size += len(key) + undoBytes
		}
		return true, nil
	})
}

// next returns the first undo of q's range that follows the key after in q's direction. An empty
// after means the start of the range. The result has an empty key if there is none.
func (b *lookback) next(q *ListQuery, after string) (next undo) {
	visit := func(u undo) bool {
		if u.key == after {
			return true
		}
		if q.covers([]byte(u.key)) {
			next = u
		}
		return false
	}
	switch {
	case !q.Reverse:
		b.undos.AscendGreaterOrEqual(undo{key: max(after, string(q.From))}, visit)
	case after == "" && len(q.To) == 0:
		b.undos.Descend(visit)
	default:
		if after == "" {
			after = string(q.To)
		}
		b.undos.DescendLessOrEqual(undo{key: after}, visit)
	}
	return next
}

// lookbacks caches the lookbacks of the latest unfinished listings. It affects only speed.
type lookbacks struct {
	mu  sync.Mutex // guards all
	all []*lookback
}

// take returns the cached lookback for a query, or a new one. It returns none that has seen changes
// beyond now. The caller owns the lookback until it calls keep.
func (s *lookbacks) take(q ListQuery, now progress) *lookback {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, b := range s.all {
		from, to := b.keys.From, b.keys.To
		within := bytes.Compare(from, q.From) <= 0 && (len(to) == 0 || len(q.To) > 0 && bytes.Compare(q.To, to) <= 0)
		if within && b.at == q.At && !now.precedes(b.seen) {
			s.all = slices.Delete(s.all, i, i+1)
			return b
		}
	}
	return &lookback{
		at: q.At, upTo: q.At, keys: ListQuery{From: bytes.Clone(q.From), To: bytes.Clone(q.To)},
		undos: btree.NewG(treeDegree, func(a, b undo) bool { return a.key < b.key }),
	}
}

// keep remembers b, and forgets the oldest ones if those are too many or too large. It keeps b
// whatever its size, because every page of its listing would otherwise read the whole history.
func (s *lookbacks) keep(b *lookback) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, b)
	size := b.size
	for i := len(s.all) - 2; i >= 0; i-- {
		if size += s.all[i].size; size > maxLookbackBytes || len(s.all)-i > maxLookbacks {
			s.all = slices.Delete(s.all, 0, i+1)
			return
		}
	}
}

// forget drops the lookbacks of revisions that a history from oldest no longer reaches.
func (s *lookbacks) forget(oldest Revision) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(b *lookback) bool { return b.at+1 < oldest })
}
