package fsm

import (
	"bytes"
	"errors"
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
	Count    bool // count the whole range, whatever Limit and Bytes are
}

// A RecordPage answers a ListQuery. To continue, query past the last record with At set to
// Revision, so that all pages show the same state.
type RecordPage struct {
	Revision Revision // revision at which the records were read
	Records  []Record // owned by the caller
	More     bool     // there are records after these
	Count    int      // with ListQuery.Count, the number of records in the range
}

// List returns a consistent page of records. It reads the storage without waiting for Apply and
// sees only whole entries. The caller is responsible for bounding the page's size.
//
// A page at an older revision is reconstructed from the history. That requires reading all later
// changes, unless the machine can tell that none of them affects the page.
//
// Records that have changed since then have an Age of zero. Between pages the machine
// caches the changed keys, so the next page reads only newer changes. The cache takes up to 32 MiB,
// or as much as the latest listing needs.
//
// List can return a *CompactedError, ErrFuture, errClosed, ErrCorrupt or a storage error.
func (m *Machine) List(q ListQuery) (page RecordPage, err error) {
	err = m.withRangeView(&q, func(v view) error {
		if q.At == 0 {
			q.At = v.counters.revision
		}
		if err := v.checkReadable(q.At); err != nil {
			return err
		}
		page, err = v.list(q, &m.deletions)
		return err
	})
	return page, err
}

// GetAt returns the record of key as of a revision, or the current record if at is zero. The caller
// owns the record. GetAt reads the storage without waiting for Apply. It returns ErrNotFound if the
// key had no record then, and can also return a *CompactedError, ErrFuture, errClosed, ErrCorrupt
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
func (v view) list(q ListQuery, deletions *recentDeletions) (RecordPage, error) {
	l, err := v.newRecordIter(q, deletions)
	if err != nil {
		return RecordPage{}, err
	}
	page := RecordPage{Revision: q.At}
	size := 0
	err = l.each(func(r *row) (bool, error) {
		page.More = q.Limit > 0 && len(page.Records) >= q.Limit || q.Bytes > 0 && size >= q.Bytes
		if page.More {
			return false, nil
		}
		rec, err := v.copyRecord(*r, q.KeysOnly)
		size += len(rec.Key) + len(rec.Value)
		page.Records = append(page.Records, rec)
		return true, err
	})
	if err == nil && q.Count {
		page.Count, err = l.countRest()
		page.Count += len(page.Records)
	}
	if err != nil {
		return RecordPage{}, errors.Join(err, l.it.Close())
	}
	if page.More && l.changed != nil {
		v.listCache.put(l.changed)
	}
	return page, l.it.Close()
}

// copyRecord returns a record that the caller owns.
func (v view) copyRecord(r row, keyOnly bool) (Record, error) {
	if keyOnly {
		r.Value = nil
		return r.clone(), nil
	}
	r.Record = r.clone()
	return v.fullRecord(&r)
}

func (q *ListQuery) covers(key []byte) bool {
	return bytes.Compare(key, q.From) >= 0 && (len(q.To) == 0 || bytes.Compare(key, q.To) < 0)
}

// isOneKey reports whether From is the only key in the range.
func (q *ListQuery) isOneKey() bool {
	rest, ok := bytes.CutPrefix(q.To, q.From)
	return ok && string(rest) == "\x00"
}
