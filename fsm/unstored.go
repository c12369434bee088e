package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// maxUnstored is how many changes of config records the storage may lack. Each listing meanwhile has to index them.
const maxUnstored = 512

// An edit is a change of a config record that is not encoded yet. Nothing of it is ever changed.
type edit struct {
	rev      Revision
	n        uint32 // within the revision
	at       int64
	key      []byte
	old, rec *Record // nil: there is none
}

// size is about how many bytes it takes in the storage, with its record.
func (e *edit) size() int {
	n := 2 * (spaceLen + len(e.key) + 20)
	if e.old != nil {
		n += len(e.old.Value)
	}
	if e.rec != nil {
		n += 2 * len(e.rec.Value)
	}
	return n
}

// unstored are changes that the storage lacks, or lacked a moment ago: those of whole entries, in their order, from the storage's revision then on. Readers take
// them first, then look at the storage, and leave out what that has by then. So they wait for nobody, and see all that was applied before they began.
type unstored []edit

// after are those that a storage at that revision lacks.
func (u unstored) after(rev Revision) unstored {
	i, _ := slices.BinarySearchFunc(u, rev, func(e edit, rev Revision) int {
		if e.rev <= rev {
			return -1
		}
		return 1
	})
	return u[i:]
}

// last is the last change of key, nil if there is none.
func (u unstored) last(key []byte) *edit {
	for i := len(u) - 1; i >= 0; i-- {
		if bytes.Equal(u[i].key, key) {
			return &u[i]
		}
	}
	return nil
}

// write adds the changes to the history, and of each key the record that they leave.
func (u unstored) write(b *pebble.Batch, sp space) (err error) {
	var key, value []byte
	seen := make(map[string]struct{})
	for i := len(u) - 1; i >= 0 && err == nil; i-- {
		e := &u[i]
		if _, ok := seen[string(e.key)]; ok {
			continue
		}
		seen[string(e.key)] = struct{}{}
		if key = sp.record(key[:0], e.key); e.rec == nil {
			err = b.Delete(key, nil)
			continue
		}
		value = appendRecord(value[:0], e.rec)
		err = b.Set(key, value, nil)
	}
	for i := 0; i < len(u) && err == nil; i++ { // one after the other: the storage finds the place of a key fastest beside the one before
		e := &u[i]
		key, value = sp.change(key[:0], e.rev, e.n), appendChange(value[:0], e.key, e.at, e.old, e.rec)
		err = b.Set(key, value, nil)
	}
	return err
}

// lacking is what readers have to add to the storage.
func (m *Machine) lacking() unstored {
	if u := m.unstored.Load(); u != nil {
		return *u
	}
	return nil
}

// present reads the record of key as it is now.
func (m *Machine) present(sp space, key []byte) (Record, error) {
	if e := m.lacking().last(key); e != nil {
		stored, err := readCounters(m.db, sp)
		switch {
		case err != nil:
			return Record{}, err
		case stored.revision >= e.rev: // it may have a later change too, which another reader has seen
		case e.rec == nil:
			return Record{}, ErrNotFound
		default:
			return e.rec.of(key), nil
		}
	}
	return getRecord(m.db, sp, key)
}

// A source is where keys are read: the database, a snapshot or batch of it, or an overlay.
type source interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(o *pebble.IterOptions) (*pebble.Iterator, error)
}

// An overlay is the database at one instant under a batch that is never committed. A batch by itself would show what is written to the database meanwhile; the clones of one
// iterator do not.
type overlay struct{ root *pebble.Iterator }

// NewIter is that of a snapshot.
func (o overlay) NewIter(bounds *pebble.IterOptions) (*pebble.Iterator, error) {
	return o.root.Clone(pebble.CloneOptions{IterOptions: bounds, RefreshBatchView: true})
}

// Get is that of a snapshot.
func (o overlay) Get(key []byte) ([]byte, io.Closer, error) {
	it, err := o.NewIter(&pebble.IterOptions{LowerBound: key, UpperBound: append(slices.Clip(key), 0)})
	if err != nil {
		return nil, nil, err
	}
	if !it.First() {
		return nil, nil, cmp.Or(it.Close(), pebble.ErrNotFound)
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return nil, nil, errors.Join(err, it.Close())
	}
	return value, it, nil
}

// overlaid calls fn with a view of the storage as if it had u.
func (m *Machine) overlaid(sp space, u unstored, fn func(view) error) error {
	b := m.db.NewIndexedBatch()
	defer b.Close()
	root, err := b.NewIter(nil)
	if err != nil {
		return err
	}
	defer root.Close()
	v, err := m.viewOf(overlay{root}, sp, u)
	if err != nil {
		return err
	}
	if err := v.later.write(b, sp); err != nil {
		return err
	}
	v.later = nil // it is in snap now
	return fn(v)
}
