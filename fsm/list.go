package fsm

import (
	"bytes"
	"errors"
	"fmt"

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
// caches the changed keys, so the next page reads only newer changes. The cache takes up to 32 MiB,
// or as much as the latest listing needs.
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
		rec, err = v.recordAt(key, at)
		return err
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
	q     ListQuery
	it    *pebble.Iterator // over the present records
	valid bool             // the iterator is at a record
	step  func() bool      // advances the iterator
	back  *lookback        // nil: nothing has changed since
	undo  undo             // the next changed key; empty if there is none
}

func (v view) listing(q ListQuery) (*listing, error) {
	l := &listing{view: v, q: q}
	if q.At < v.now.revision {
		l.back = v.lookbacks.take(q, v.progress())
		if err := l.back.update(v); err != nil {
			return nil, err
		}
		l.undo = l.back.next(&q, "")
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

func (q *ListQuery) covers(key []byte) bool {
	return bytes.Compare(key, q.From) >= 0 && (len(q.To) == 0 || bytes.Compare(key, q.To) < 0)
}

// next is the next record, nil if there is none.
func (l *listing) next() (*Record, error) {
	for l.valid || l.undo.key != "" {
		r, err := l.visit()
		switch {
		case err != nil:
			return nil, err
		case r == nil || l.endings.dead(r, l.q.At):
			continue
		case l.q.KeysOnly:
			r.Value = nil
		default:
			r.Record, err = l.whole(r)
		}
		return &r.Record, err
	}
	return nil, l.it.Error()
}

// visit advances to the next key that has a record or has changed. It returns the record that the
// key had at the listing's revision, or nil if it had none.
func (l *listing) visit() (*row, error) {
	if err := l.it.Error(); err != nil {
		return nil, err
	}
	order := l.order()
	if order > 0 {
		v, err := l.it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		r, err := decodeRow(l.it.Key()[spaceLen+1:], v)
		l.valid = l.step()
		return r, err
	}
	if order == 0 {
		l.valid = l.step()
	}
	u := l.undo
	l.undo = l.back.next(&l.q, u.key)
	if !u.had {
		return nil, nil
	}
	return l.restored(u)
}

// order compares the next changed key with the iterator's key, in the direction of the listing. A
// key that does not exist comes last.
func (l *listing) order() int {
	switch {
	case l.undo.key == "":
		return 1
	case !l.valid:
		return -1
	case l.q.Reverse:
		return bytes.Compare(l.it.Key()[spaceLen+1:], []byte(l.undo.key))
	}
	return bytes.Compare([]byte(l.undo.key), l.it.Key()[spaceLen+1:])
}

// restored is the record that a later change has replaced or removed.
func (l *listing) restored(u undo) (*row, error) {
	stored, err := l.seeker.get(l.sp.change(l.seeker.key[:0], u.rev, u.n))
	if err != nil {
		return nil, err
	}
	e, err := decodeEdit(u.rev, u.n, stored)
	if err == nil && e.old == nil {
		err = fmt.Errorf("%w: change %d.%d changed", ErrCorrupt, u.rev, u.n)
	}
	return e.old, err
}
