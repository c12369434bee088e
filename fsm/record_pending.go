package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// maxPendingEdits bounds the deferred changes of config records, because every listing has to check
// them.
const maxPendingEdits = 512

// An edit is a change of a config record in decoded form. It is immutable.
type edit struct {
	rev      Revision
	n        uint32 // within the revision
	at       int64
	key      []byte
	old, rec *row // before and after; nil if the record does not exist
}

// size returns the approximate size of the edit and its record in the storage.
func (e *edit) size() int {
	n := 2 * (prefixLen + len(e.key) + 20)
	if e.old != nil {
		n += len(e.old.Value) // a separate value is not written again, but takes memory
	}
	if e.rec != nil {
		n += 2*len(e.rec.Value) - e.rec.ref.size
	}
	return n
}

// pendingEdits are changes that are not yet in the storage, or were written only a moment ago. They
// cover whole entries, in order. A reader loads them first, then reads the storage, and skips the
// edits that the storage has by then. Readers therefore never block, and see everything that was
// applied before they began.
type pendingEdits []edit

// after returns the edits with a revision above rev.
func (p pendingEdits) after(rev Revision) pendingEdits {
	i, _ := slices.BinarySearchFunc(p, rev, func(e edit, rev Revision) int {
		if e.rev <= rev {
			return -1
		}
		return 1
	})
	return p[i:]
}

// at returns the edit at a position, or nil.
func (p pendingEdits) at(x historyPos) *edit {
	if i, ok := slices.BinarySearchFunc(p, x, func(e edit, x historyPos) int { return historyPos{e.rev, e.n}.compare(x) }); ok {
		return &p[i]
	}
	return nil
}

// last returns the latest edit of key, or nil.
func (p pendingEdits) last(key []byte) *edit {
	for i := len(p) - 1; i >= 0; i-- {
		if bytes.Equal(p[i].key, key) {
			return &p[i]
		}
	}
	return nil
}

// within returns edits of the keys in q's range, including the last edit of each.
func (p pendingEdits) within(q *ListQuery) (found pendingEdits) {
	if q.isOneKey() {
		if e := p.last(q.From); e != nil {
			return pendingEdits{*e}
		}
		return nil
	}
	// All keys of the range begin with the bytes that its bounds share. The last of those bytes rules
	// out most other keys, and is much cheaper to compare.
	shared := 0
	for shared < min(len(q.From), len(q.To)) && q.From[shared] == q.To[shared] {
		shared++
	}
	for i := range p {
		key := p[i].key
		mayMatch := shared == 0 || len(key) >= shared && key[shared-1] == q.From[shared-1]
		if mayMatch && q.covers(key) {
			found = append(found, p[i])
		}
	}
	return found
}

// writeRecords adds to b the final record of each key.
func (p pendingEdits) writeRecords(b *pebble.Batch, gen generationPrefix) (err error) {
	var key, value []byte
	seen := make(map[string]struct{}, len(p))
	for i := len(p) - 1; i >= 0 && err == nil; i-- {
		e := &p[i]
		if _, ok := seen[string(e.key)]; ok {
			continue
		}
		seen[string(e.key)] = struct{}{}
		key = gen.recordKey(key[:0], e.key)
		if e.rec == nil {
			err = b.Delete(key, nil)
			continue
		}
		value = appendRow(value[:0], e.rec)
		err = b.Set(key, value, nil)
	}
	return err
}

// write adds to b the final record of each key, all edits as history, and their separate values.
func (p pendingEdits) write(b *pebble.Batch, gen generationPrefix) error {
	var key, value []byte
	err := p.writeRecords(b, gen)
	// The history keys are written together and in order, because Pebble inserts adjacent keys
	// fastest.
	for i := 0; i < len(p) && err == nil; i++ {
		e := &p[i]
		key, value = gen.changeKey(key[:0], e.rev, e.n), appendEdit(value[:0], e)
		err = b.Set(key, value, nil)
	}
	for i := 0; i < len(p) && err == nil; i++ {
		if rec := p[i].rec; rec.separate() {
			key = gen.valueKey(key[:0], rec.valuePos())
			err = b.Set(key, rec.Value, nil)
		}
	}
	return err
}

// loadPending returns the edits that a reader must apply on top of the storage.
func (m *Machine) loadPending() pendingEdits {
	if p := m.pending.Load(); p != nil {
		return *p
	}
	return nil
}

// currentRecord reads the record of key, taking pending edits into account.
func (m *Machine) currentRecord(gen generationPrefix, key []byte) (Record, error) {
	if e := m.loadPending().last(key); e != nil {
		stored, err := readCounters(m.db, gen)
		switch {
		case err != nil:
			return Record{}, err
		case stored.revision >= e.rev: // the storage may have an even later change
		case e.rec == nil:
			return Record{}, ErrNotFound
		default:
			return e.rec.cloneWithKey(key), nil
		}
	}
	r, err := getRow(m.db, gen, key)
	switch {
	case err != nil:
		return Record{}, err
	case r == nil:
		return Record{}, ErrNotFound
	case r.Session == 0 && !r.separate():
		return r.Record, nil
	}
	// The record depends on other keys, so all of them are read from one instant.
	var rec Record
	err = m.withSnapshotView(gen, nil, func(v view) (err error) {
		rec, err = v.recordAt(key, v.counters.revision)
		return err
	})
	return rec, err
}

// A source provides reads: the database, a snapshot, a batch or an overlay.
type source interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(o *pebble.IterOptions) (*pebble.Iterator, error)
}

// An overlay is a consistent view of the database with an uncommitted batch on top. A batch alone
// would show later writes to the database, but clones of one iterator do not.
type overlay struct{ root *pebble.Iterator }

// NewIter implements source.
func (o overlay) NewIter(bounds *pebble.IterOptions) (*pebble.Iterator, error) {
	return o.root.Clone(pebble.CloneOptions{IterOptions: bounds, RefreshBatchView: true})
}

// Get implements source.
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

// withOverlay calls fn with a view of the storage with p applied.
func (m *Machine) withOverlay(gen generationPrefix, p pendingEdits, fn func(view) error) error {
	return m.withBatchView(gen, p, func(v view, b *pebble.Batch) error {
		if err := v.pending.write(b, gen); err != nil {
			return err
		}
		v.pending = nil // it is in snap now
		return fn(v)
	})
}

// withBatchView calls fn with an empty batch, and a view whose snap shows what fn adds to the batch.
func (m *Machine) withBatchView(gen generationPrefix, p pendingEdits, fn func(view, *pebble.Batch) error) error {
	b := m.db.NewIndexedBatch()
	defer b.Close()
	root, err := b.NewIter(nil)
	if err != nil {
		return err
	}
	defer root.Close()
	return withView(overlay{root}, gen, p, &m.listCache, func(v view) error { return fn(v, b) })
}
