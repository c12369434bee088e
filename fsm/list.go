package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// A ListQuery asks for the records whose keys are at or after From and before To, in the order of
// keys.
type ListQuery struct {
	From  []byte
	To    []byte   // empty means no upper bound
	At    Revision // revision to read at; zero means the current one
	Limit int      // maximum records per page; zero or less means all
	// Bytes ends a page at this size of keys and values, but never before the first record. Zero or
	// less means no limit.
	Bytes    int
	KeysOnly bool // omit the values
	Reverse  bool // list in descending order
}

// A RecordPage answers a ListQuery. To continue, query past the last record with At set to
// Revision, so that all pages show the same state.
type RecordPage struct {
	Revision Revision // revision at which the records were read
	Records  []Record // owned by the caller
	More     bool     // there are records after these
}

// List returns a consistent page of records. It reads the storage without waiting for Apply and
// sees only whole entries. The caller is responsible for bounding the page's size.
//
// A page at an older revision is reconstructed from the history, which requires reading all later
// changes. Records that have changed since then have an Age of zero. Between pages the machine
// caches the changed keys, in up to 8 MiB for all listings, so the next page reads only newer
// changes.
//
// List can return a *CompactedError, ErrFuture, ErrClosed, ErrCorrupt or a storage error.
func (m *Machine) List(q ListQuery) (page RecordPage, err error) {
	err = m.look(func(v view) error {
		if q.At == 0 {
			q.At = v.now.revision
		}
		if err := v.reaches(q.At); err != nil {
			return err
		}
		page, err = v.list(q)
		return err
	})
	return page, err
}

// GetAt returns the record of key as of a revision, or the current record if at is zero. The caller
// owns the record. GetAt reads the storage without waiting for Apply. It returns ErrNotFound if the
// key had no record then, and can also return a *CompactedError, ErrFuture, ErrClosed, ErrCorrupt
// or a storage error.
func (m *Machine) GetAt(key []byte, at Revision) (rec Record, err error) {
	err = m.look(func(v view) error {
		if at == 0 {
			at = v.now.revision
		}
		if err := v.reaches(at); err != nil {
			return err
		}
		rec, err = getRecord(v.snap, v.sp, key)
		if at == v.now.revision || err == nil && rec.Mod <= at || err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		found := err == nil
		if _, err := v.trace(key, at+1, 0, search{endless: true}, func(c Change) bool {
			if found = c.Prev != nil; found {
				rec = *c.Prev
			}
			return true
		}); err != nil || found {
			return err
		}
		return ErrNotFound
	})
	if err != nil {
		return Record{}, err
	}
	return rec, nil
}

// reaches returns an error unless the state can be read as of a revision.
func (v view) reaches(at Revision) error {
	switch {
	case at > v.now.revision:
		return ErrFuture
	case at < v.now.oldest-1:
		return &CompactedError{v.now.oldest}
	}
	return nil
}

// list is a page of the records as of q.At.
func (v view) list(q ListQuery) (RecordPage, error) {
	page := RecordPage{Revision: q.At}
	l, err := v.listing(q)
	if err != nil {
		return RecordPage{}, err
	}
	for size := 0; ; {
		rec, err := l.next()
		if err != nil {
			return RecordPage{}, errors.Join(err, l.it.Close())
		}
		if rec == nil {
			break
		}
		if n := len(page.Records); n > 0 && (q.Limit > 0 && n >= q.Limit || q.Bytes > 0 && size >= q.Bytes) {
			page.More = true
			break
		}
		size += len(rec.Key) + len(rec.Value)
		page.Records = append(page.Records, *rec)
	}
	if page.More && l.back != nil {
		v.lookbacks.keep(l.back)
	}
	return page, l.it.Close()
}

// A listing iterates, in either direction, over the records as of a revision.
type listing struct {
	view
	q      ListQuery
	it     *pebble.Iterator    // over the present records
	valid  bool                // the iterator is at a record
	step   func() bool         // advances the iterator
	back   *lookback           // nil: nothing has changed since
	undo   map[string]position // the first change of each key after that revision
	former []string            // unvisited keys in undo that had a record then, in order
}

// position is where a change stands in the history.
type position struct {
	rev Revision
	n   uint32
	had bool // there was a record before
}

func (v view) listing(q ListQuery) (*listing, error) {
	l := &listing{view: v, q: q}
	if err := l.lookBack(); err != nil {
		return nil, err
	}
	o := pebble.IterOptions{LowerBound: v.sp.record(nil, q.From), UpperBound: v.sp.start(nil, kindRecord+1)}
	if len(q.To) > 0 {
		o.UpperBound = v.sp.record(nil, q.To)
	}
	it, err := v.snap.NewIter(&o)
	if err != nil {
		return nil, err
	}
	l.it = it
	if q.Reverse {
		l.step, l.valid = it.Prev, it.Last()
	} else {
		l.step, l.valid = it.Next, it.First()
	}
	return l, nil
}

// lookBack reads the changes since q.At that the previous page has not read. It keeps no values,
// because a page needs few of them.
func (l *listing) lookBack() error {
	if l.q.At == l.now.revision {
		return nil
	}
	b := l.lookbacks.take(l.q, l.now.revision)
	err := l.eachChange(b.upTo+1, 0, func(rev Revision, n uint32, stored []byte) (bool, error) {
		key, flags, err := peekChange(stored)
		if err != nil || !l.q.covers(key) {
			return true, err
		}
		if _, later := b.undo[string(key)]; !later {
			b.undo[string(key)] = position{rev, n, flags&changedFrom != 0}
		}
		return true, nil
	})
	b.upTo, b.from, b.to, b.size = l.now.revision, bytes.Clone(l.q.From), bytes.Clone(l.q.To), 0
	for key, at := range b.undo {
		if !l.q.covers([]byte(key)) { // an earlier page had it
			delete(b.undo, key)
			continue
		}
		b.size += len(key) + undoBytes
		if at.had {
			l.former = append(l.former, key)
		}
	}
	slices.SortFunc(l.former, l.compare)
	l.back, l.undo = b, b.undo
	return err
}

func (q *ListQuery) covers(key []byte) bool {
	return bytes.Compare(key, q.From) >= 0 && (len(q.To) == 0 || bytes.Compare(key, q.To) < 0)
}

// compare compares keys in the direction of the walk.
func (l *listing) compare(a, b string) int {
	if l.q.Reverse {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}

// next is the next record, nil if there is none.
func (l *listing) next() (*Record, error) {
	for ; l.valid; l.valid = l.step() {
		if _, changed := l.undo[string(l.it.Key()[spaceLen+1:])]; !changed {
			break
		}
	}
	if !l.valid {
		if err := l.it.Error(); err != nil {
			return nil, err
		}
	}
	if len(l.former) > 0 && (!l.valid || l.compare(l.former[0], string(l.it.Key()[spaceLen+1:])) < 0) {
		key := l.former[0]
		l.former = l.former[1:]
		return l.restored(key)
	}
	if !l.valid {
		return nil, nil
	}
	v, err := l.it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	rec, err := decodeRecord(l.it.Key()[spaceLen+1:], v)
	if l.q.KeysOnly {
		rec.Value = nil
	}
	l.valid = l.step()
	return &rec, err
}

// restored is the record that a later change has replaced or removed.
func (l *listing) restored(key string) (*Record, error) {
	at := l.undo[key]
	stored, found, err := get(l.snap, l.sp.change(nil, at.rev, at.n))
	if err != nil || !found {
		return nil, errors.Join(err, fmt.Errorf("%w: change %d.%d is missing", ErrCorrupt, at.rev, at.n))
	}
	c, err := decodeChange(at.rev, stored)
	if err != nil {
		return nil, err
	}
	if c.Prev == nil {
		return nil, fmt.Errorf("%w: change %d.%d changed", ErrCorrupt, at.rev, at.n)
	}
	if l.q.KeysOnly {
		c.Prev.Value = nil
	}
	return c.Prev, nil
}
