package fsm

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Bounds of what one call of Changes looks at, so that a stretch of other keys does not hold it up.
const (
	lookedAt      = 4096    // changes
	lookedAtBytes = 8 << 20 // of their stored form

	splitAt      = 4 * lookedAt // changes of one revision, and bytes that are found of them, after which even that is split
	splitAtBytes = 4 << 20
)

// A Change is one change of a config record, as the history keeps it.
type Change struct {
	Revision Revision // shared by all changes of one operation
	At       int64    // wall clock in Unix nanoseconds, as the owner saw it, 0: unknown
	Deleted  bool
	Record   Record  // after the change; of a deletion only Key and Mod
	Prev     *Record // before it, nil: there was none
}

// A ChangesQuery asks for the changes of the records whose keys begin with Prefix, from the revision From on.
type ChangesQuery struct {
	Prefix []byte
	From   Revision
	Skip   uint32 // so many changes of From are known already: what ChangePage.Skip said
	Limit  int    // changes of a page, zero or less: all
	Bytes  int    // of keys and values, before and after, at which a page ends; zero or less: no bound

	KeysOnly bool // changes have nothing but their revision and key
}

// A ChangePage answers a ChangesQuery. A page has whole revisions, so it may exceed Limit and Bytes by one of them; only one of more than
// 4 MiB is split, and then Skip says how much of it the page, and those before it, have had. It may
// be empty and still not the last, when a long stretch of other keys lies in between: it is the last if Next is beyond
// Revision.
type ChangePage struct {
	Changes  []Change // the caller's, by revision, then in the order in which they were made
	Next     Revision // where to go on
	Skip     uint32   // and after how many changes of it
	Revision Revision // the shard's, when this was read
}

// Changes returns a page of the history, from one instant. It looks at up to some thousand changes a call, reads the storage
// without waiting for Apply and sees whole entries. Errors: *CompactedError if From is forgotten (zero always is),
// ErrFuture if From is beyond the next revision, ErrClosed, ErrCorrupt, or the storage's.
func (m *Machine) Changes(q ChangesQuery) (page ChangePage, err error) {
	sp, err := m.keyspace.enter()
	if err != nil {
		return page, err
	}
	defer m.keyspace.leave()
	err = m.beside(sp, m.loadPending(), func(v view) error { // an overlay would be made anew for each watch at each entry
		if q.From > v.now.revision+1 {
			return ErrFuture
		}
		if q.From < v.now.oldest {
			return &CompactedError{v.now.oldest}
		}
		page, err = v.changes(q)
		return err
	})
	return page, err
}

// History returns up to limit changes of key (zero or less: all), newest first, that have a revision less than before (zero:
// all), as far as they are kept, from one instant. Where the key was absent, or before is no change of it, it has to look at all changes of that time, and does so for some thousand a call. next is
// the before with which to go on, zero: there are no more. It reads the storage without waiting for Apply. Errors: ErrClosed, ErrCorrupt, or the storage's.
func (m *Machine) History(key []byte, before Revision, limit int) (changes []Change, next Revision, err error) {
	err = m.look(func(v view) (err error) {
		s := search{before: before}
		next, err = v.trace(key, v.now.oldest, before, s, func(c Change) bool {
			if before == 0 || c.Revision < before {
				changes = append(changes, c)
			}
			return limit <= 0 || len(changes) < limit
		})
		return err
	})
	return changes, next, err
}

// A search for changes of a key looks at lookedAt others, or lookedAtBytes of them, and at the rest of the last one's revision, unless it is endless. Those from the revision before on do not
// count, since the search that led there has seen them.
type search struct {
	endless       bool
	before        Revision // zero: all count
	looked, bytes int
}

// over says whether a change of another key was the last one.
func (s *search) over(rev Revision, stored []byte) bool {
	if s.endless || s.before != 0 && rev >= s.before {
		return false
	}
	s.looked, s.bytes = s.looked+1, s.bytes+len(stored)
	return s.looked >= lookedAt || s.bytes >= lookedAtBytes
}

// Oldest is the first revision whose history is kept, the next revision if none is. The state is known as of the revision
// before it and of later ones.
func (m *Machine) Oldest() Revision {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.st.counters.oldest
}

// view is the config records and their history at one instant.
type view struct {
	snap      source
	later     pendingEdits // than all in snap, and counted in now
	sp        space
	now       counters
	lookbacks *lookbacks
}

// look calls fn with a view of now that has all in its snap.
func (m *Machine) look(fn func(view) error) error {
	sp, err := m.keyspace.enter()
	if err != nil {
		return err
	}
	defer m.keyspace.leave()
	if u := m.loadPending(); len(u) > 0 {
		return m.withOverlay(sp, u, fn)
	}
	return m.beside(sp, nil, fn)
}

// beside calls fn with a view of the storage and u.
func (m *Machine) beside(sp space, u pendingEdits, fn func(view) error) error {
	snap := m.db.NewSnapshot()
	defer snap.Close()
	v, err := m.viewOf(snap, sp, u)
	if err != nil {
		return err
	}
	return fn(v)
}

// viewOf is a view of snap, and of u as far as that is later.
func (m *Machine) viewOf(snap source, sp space, u pendingEdits) (view, error) {
	now, err := readCounters(snap, sp)
	if u = u.after(now.revision); len(u) > 0 {
		now.revision = u[len(u)-1].rev
	}
	return view{snap: snap, later: u, sp: sp, now: now, lookbacks: &m.lookbacks}, err
}

// changes is a page of changes. It ends where a revision does.
func (v view) changes(q ChangesQuery) (ChangePage, error) {
	page := ChangePage{Next: v.now.revision + 1, Revision: v.now.revision}
	if q.From == page.Next {
		page.Skip = q.Skip // another replica has told a part of it
	}
	looked, lookedBytes, size := 0, 0, 0
	last := q.From
	err := v.eachChange(q.From, q.Skip, func(rev Revision, n uint32, stored []byte) (bool, error) {
		full := q.Limit > 0 && len(page.Changes) >= q.Limit || q.Bytes > 0 && size >= q.Bytes
		switch {
		case rev != last && (full || looked >= lookedAt || lookedBytes >= lookedAtBytes):
			page.Next = rev
			return false, nil
		case rev == last && (size >= splitAtBytes || looked >= splitAt || lookedBytes >= 2*lookedAtBytes):
			page.Next, page.Skip = rev, n
			return false, nil
		}
		last, looked, lookedBytes = rev, looked+1, lookedBytes+len(stored)
		key, _, err := peekChange(stored)
		if err != nil || !bytes.HasPrefix(key, q.Prefix) {
			return true, err
		}
		if q.KeysOnly {
			page.Changes = append(page.Changes, Change{Revision: rev, Record: Record{Key: bytes.Clone(key)}})
			size += len(key)
			return true, nil
		}
		c, err := decodeChange(rev, stored)
		page.Changes = append(page.Changes, c)
		size += len(stored) + len(key) // which is told with what was before, too
		return true, err
	})
	return page, err
}

// eachChange calls fn for the changes from a revision on, but its first ones, as they are stored, until it returns false.
func (v view) eachChange(from Revision, skip uint32, fn func(rev Revision, n uint32, stored []byte) (bool, error)) error {
	more := true
	it, err := v.iterate(from, skip)
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = more && it.Next() {
		rev, n, stored, err := changeAt(it)
		if err == nil {
			more, err = fn(rev, n, stored)
		}
		if err != nil {
			return errors.Join(err, it.Close())
		}
	}
	err = it.Close()
	var stored []byte
	for u := v.later.after(from - 1); len(u) > 0 && more && err == nil; u = u[1:] {
		if e := &u[0]; e.rev > from || e.n >= skip {
			stored = appendChange(stored[:0], e.key, e.at, e.old, e.rec)
			more, err = fn(e.rev, e.n, stored)
		}
	}
	return err
}

// iterate is an iterator over the stored changes from a revision on, but its first ones.
func (v view) iterate(from Revision, skip uint32) (*pebble.Iterator, error) {
	return v.snap.NewIter(&pebble.IterOptions{LowerBound: v.sp.change(nil, from, skip), UpperBound: v.sp.start(nil, kindHistory+1)})
}

// changeAt is the stored change at which an iterator stands.
func changeAt(it *pebble.Iterator) (Revision, uint32, []byte, error) {
	stored, err := it.ValueAndErr()
	if err != nil {
		return 0, 0, nil, err
	}
	rev, n, err := parseChange(it.Key()[spaceLen+1:])
	return rev, n, stored, err
}

// trace calls yield for the changes of a key, newest first, from the revision top on, if that is not zero, down to floor, until it returns false. A change
// says where the one before it stands, if it left a record; else all changes have to be looked at. All that is left is before next, zero: nothing is.
func (v view) trace(key []byte, floor, top Revision, s search, yield func(Change) bool) (next Revision, err error) {
	below := v.now.revision + 1
	var at Revision // where the next change stands, zero: unknown
	switch rec, err := getRecord(v.snap, v.sp, key); {
	case err == nil:
		at = rec.Mod
	case !errors.Is(err, ErrNotFound):
		return 0, err
	}
	if top != 0 && top < below && (at == 0 || at > top) {
		below, at = top+1, 0
	}
	it, err := v.iterate(floor, 0)
	if err != nil {
		return 0, err
	}
	for at == 0 || at >= floor {
		c, rest, err := v.before(it, key, below, at, &s)
		if err != nil {
			return 0, errors.Join(err, it.Close())
		}
		if next = rest; c == nil {
			break
		}
		below, at, next = c.Revision, 0, c.Revision
		if c.Prev != nil {
			at = c.Prev.Mod
		}
		if !yield(*c) {
			break
		}
		next = 0
	}
	return next, it.Close()
}

// before is the last change of a key below a revision, nil if none is kept, or if s was over sooner: then it is before next. It must be at the given revision, if that is not zero.
func (v view) before(it *pebble.Iterator, key []byte, below, at Revision, s *search) (c *Change, next Revision, err error) {
	if at != 0 {
		below = at + 1
	}
	over := false
	for ok := it.SeekLT(v.sp.change(nil, below, 0)); ok; ok = it.Prev() {
		rev, _, stored, err := changeAt(it)
		if err != nil {
			return nil, 0, err
		}
		if rev < at {
			break
		}
		if over && rev < below {
			return nil, rev + 1, nil
		}
		below = rev
		k, _, err := peekChange(stored)
		if err != nil {
			return nil, 0, err
		}
		if bytes.Equal(k, key) {
			c, err := decodeChange(rev, stored)
			return &c, 0, err
		}
		over = at == 0 && s.over(rev, stored)
	}
	if err := it.Error(); err != nil || at == 0 {
		return nil, 0, err
	}
	return nil, 0, fmt.Errorf("%w: revision %d did not change %q", ErrCorrupt, at, key)
}
