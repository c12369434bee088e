package fsm

import "errors"

// changeBytes is the approximate size of a stored change without its key and values.
const changeBytes = 64

// historySize returns the approximate number of bytes that compacting the change frees. A separate
// value counts for the change that replaced it, because until then it belongs to a record.
func (e *edit) historySize() uint32 {
	n := changeBytes + len(e.key)
	if e.old != nil {
		n += e.old.size()
	}
	if e.rec != nil && !e.rec.separate() {
		n += len(e.rec.Value)
	}
	return uint32(n)
}

// HistorySizes calls yield with the revision and the [Event.Size] of each retained change below a
// revision, newest first, until yield returns false. It reads the storage in chunks without waiting
// for Apply, and holds no lock while yield runs. It can return errClosed, ErrCorrupt or a storage
// error.
func (m *Machine) HistorySizes(below Revision, yield func(rev Revision, size uint32) bool) error {
	for to := (historyPos{rev: below}); ; {
		var chunk []sizedChange
		err := m.withCurrentView(func(v view) (err error) {
			chunk, err = v.sizesBefore(to)
			return err
		})
		if err != nil || len(chunk) == 0 {
			return err
		}
		for _, c := range chunk {
			to = c.historyPos
			if !yield(c.rev, c.size) {
				return nil
			}
		}
	}
}

// A sizedChange is the position of a retained change, with the Size that its Event had.
type sizedChange struct {
	historyPos
	size uint32
}

// sizesBefore returns a bounded number of the changes that precede a position, newest first.
func (v view) sizesBefore(to historyPos) (chunk []sizedChange, err error) {
	it, err := v.historyIter(v.counters.oldest, 0)
	if err != nil {
		return nil, err
	}
	size := 0
	for ok := it.SeekLT(v.gen.changeKey(nil, to.rev, to.n)); ok && len(chunk) < maxScanChanges && size < maxScanBytes; ok = it.Prev() {
		rev, n, stored, err := changeAt(it)
		if err != nil {
			return nil, errors.Join(err, it.Close())
		}
		e, err := decodeEdit(rev, n, stored)
		if err != nil {
			return nil, errors.Join(err, it.Close())
		}
		chunk, size = append(chunk, sizedChange{historyPos{rev, n}, e.historySize()}), size+len(stored)
	}
	return chunk, it.Close()
}
