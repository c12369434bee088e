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
	err = m.withCurrentView(func(v view) error {
		if q.At == 0 {
			q.At = v.counters.revision
		}
		if err := v.checkReadable(q.At); err != nil {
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
	err = m.withCurrentView(func(v view) error {
		if at == 0 {
			at = v.counters.revision
		}
		if err := v.checkReadable(at); err != nil {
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

// checkReadable returns an error unless the state can be read as of a revision.
func (v view) checkReadable(at Revision) error {
	switch {
	case at > v.counters.revision:
		return ErrFuture
	case at < v.counters.oldest-1:
		return &CompactedError{v.counters.oldest}
	}
	return nil
}

// list returns a page of the records as of q.At.
func (v view) list(q ListQuery) (RecordPage, error) {
	page := RecordPage{Revision: q.At}
	l, err := v.newRecordIter(q)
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
		n := len(page.Records)
		full := q.Limit > 0 && n >= q.Limit || q.Bytes > 0 && size >= q.Bytes
		if n > 0 && full {
			page.More = true
			break
		}
		size += len(rec.Key) + len(rec.Value)
		page.Records = append(page.Records, *rec)
	}
	if page.More && l.changed != nil {
		v.listCache.put(l.changed)
	}
	return page, l.it.Close()
}

// A recordIter iterates, in either direction, over the records as of a revision. It merges the
// current records with the keys that have changed since, and visits each key once.
type recordIter struct {
	view
	q           ListQuery
	it          *pebble.Iterator // over the present records
	valid       bool             // the iterator is at a record
	step        func() bool      // advances the iterator
	changed     *changedKeys     // nil: nothing has changed since
	nextChanged firstChange      // the next changed key; empty if there is none
}

func (v view) newRecordIter(q ListQuery) (*recordIter, error) {
	l := &recordIter{view: v, q: q}
	if q.At < v.counters.revision {
		l.changed = v.listCache.take(q, v.version())
		if err := l.changed.update(v); err != nil {
			return nil, err
		}
		l.nextChanged = l.changed.next(&q, "")
	}
	o := pebble.IterOptions{LowerBound: v.gen.recordKey(nil, q.From), UpperBound: v.gen.key(nil, kindRecord+1)}
	if len(q.To) > 0 {
		o.UpperBound = v.gen.recordKey(nil, q.To)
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

// next returns the next record, or nil at the end.
func (l *recordIter) next() (*Record, error) {
	for l.valid || l.nextChanged.key != "" {
		r, err := l.visit()
		switch {
		case err != nil:
			return nil, err
		case r == nil || l.cleanups.isDead(r, l.q.At):
			continue
		case l.q.KeysOnly:
			r.Value = nil
		default:
			r.Record, err = l.fullRecord(r)
		}
		return &r.Record, err
	}
	return nil, l.it.Error()
}

// visit advances to the next key that has a record or has changed. It returns the record that the
// key had at the listing's revision, or nil if it had none.
func (l *recordIter) visit() (*row, error) {
	if err := l.it.Error(); err != nil {
		return nil, err
	}
	order := l.compareKeys()
	if order > 0 {
		v, err := l.it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		r, err := decodeRow(l.it.Key()[prefixLen+1:], v)
		l.valid = l.step()
		return r, err
	}
	if order == 0 {
		l.valid = l.step()
	}
	fc := l.nextChanged
	l.nextChanged = l.changed.next(&l.q, fc.key)
	if !fc.existed {
		return nil, nil
	}
	return l.rowBefore(fc)
}

// compareKeys compares the next changed key with the iterator's key, in the direction of the
// listing. A key that does not exist comes last.
func (l *recordIter) compareKeys() int {
	switch {
	case l.nextChanged.key == "":
		return 1
	case !l.valid:
		return -1
	case l.q.Reverse:
		return bytes.Compare(l.it.Key()[prefixLen+1:], []byte(l.nextChanged.key))
	}
	return bytes.Compare([]byte(l.nextChanged.key), l.it.Key()[prefixLen+1:])
}

// rowBefore returns the record that the change replaced or deleted.
func (l *recordIter) rowBefore(fc firstChange) (*row, error) {
	stored, err := l.seeker.get(l.gen.changeKey(l.seeker.key[:0], fc.rev, fc.n))
	if err != nil {
		return nil, err
	}
	e, err := decodeEdit(fc.rev, fc.n, stored)
	if err == nil && e.old == nil {
		err = fmt.Errorf("%w: change %d.%d changed", ErrCorrupt, fc.rev, fc.n)
	}
	return e.old, err
}
