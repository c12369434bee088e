package fsm

import (
	"bytes"
	"slices"
	"sync"
)

// Bounds of what a machine remembers for the next pages of listings.
const (
	maxLookbacks     = 8
	maxLookbackBytes = 8 << 20 // of all
	undoBytes        = 100     // approximate overhead per key
)

// A lookback records which keys of a range have changed since a revision. Every page of a listing
// needs one, and a page that reuses the previous page's lookback reads only newer changes.
type lookback struct {
	at, upTo Revision // the history was read after at, up to and including upTo
	from, to []byte   // the range, as in a ListQuery
	undo     map[string]position
	size     int // approximate size in bytes
}

// lookbacks caches the lookbacks of the latest unfinished listings. It affects only speed.
type lookbacks struct {
	mu  sync.Mutex // guards all
	all []*lookback
}

// take returns the cached lookback for a query at revision now, or a new one. The caller owns it
// until it calls keep.
func (s *lookbacks) take(q ListQuery, now Revision) *lookback {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, b := range s.all {
		within := bytes.Compare(b.from, q.From) <= 0 && (len(b.to) == 0 || len(q.To) > 0 && bytes.Compare(q.To, b.to) <= 0)
		if within && b.at == q.At && b.upTo <= now {
			s.all = slices.Delete(s.all, i, i+1)
			return b
		}
	}
	return &lookback{at: q.At, upTo: q.At, undo: map[string]position{}}
}

// keep remembers b, and forgets the oldest ones if those are too many or too large.
func (s *lookbacks) keep(b *lookback) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, b)
	size := 0
	for i := len(s.all) - 1; i >= 0; i-- {
		if size += s.all[i].size; size > maxLookbackBytes || len(s.all)-i > maxLookbacks {
			s.all = slices.Delete(s.all, 0, i+1)
			return
		}
	}
}
