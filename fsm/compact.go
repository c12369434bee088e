package fsm

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Each range deletion slows the reads of every shard until the storage has flushed it. So a range
// of up to fewChanges keys is deleted key by key, unless its values add up to rangeBytes.
const (
	fewChanges = 64
	rangeBytes = 1 << 20
)

// compact forgets the history before a revision. From format 2 on it deletes only the first of
// those changes from the storage, and leaves the rest to Sweep.
func (t *txn) compact(oldest Revision) *fsmpb.Result {
	c := &t.st.counters
	if oldest > c.revision+1 {
		return invalid("history does not reach so far")
	}
	oldest = min(oldest, t.st.endings.complete(0, c.revision)+1)
	if oldest <= c.oldest {
		return status(fsmpb.Result_OK)
	}
	from := c.firstStored()
	c.oldest = oldest
	t.m.lookbacks.forget(oldest)
	t.readable()
	var err error
	if c.version < 2 {
		err = t.forgetChanges(from, place{rev: oldest})
	} else {
		err = t.sweepHistory(from)
	}
	if err != nil {
		return t.broken(err)
	}
	return status(fsmpb.Result_OK)
}

// sweep does a bounded part of the deletions that earlier operations have left unfinished.
func (t *txn) sweep() *fsmpb.Result {
	c := &t.st.counters
	if c.endings > 0 {
		t.sweepEndings()
	}
	if c.unswept.rev != 0 {
		t.readable()
		if err := t.sweepHistory(c.unswept); err != nil {
			return t.broken(err)
		}
	}
	return &fsmpb.Result{Status: fsmpb.Result_OK, More: c.needSweep()}
}

// NeedsSweep reports whether deletions are unfinished, in which case the owner should propose
// Sweep operations. It waits for a running Apply.
func (m *Machine) NeedsSweep() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.st.counters.needSweep()
}

// A storedValue is a separate value that sweepHistory has met.
type storedValue struct {
	place
	size int
	dead bool // the change that replaced it is being deleted
}

// sweepHistory deletes a bounded number of compacted changes, starting at from, together with the
// separate values that they replaced. The values that they wrote stay until a later change that is
// deleted has replaced them. The batch must be readable.
func (t *txn) sweepHistory(from place) error {
	c := &t.st.counters
	to := place{rev: c.oldest}
	c.unswept = place{}
	it, err := t.changesBetween(from, to)
	if err != nil {
		return err
	}
	var written []storedValue // by these changes, in order
	count, size := 0, 0
	for ok := it.First(); ok; ok = it.Next() {
		rev, n, stored, err := changeAt(it)
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if count == t.m.options.compactStep || size >= lookedAtBytes {
			to = place{rev, n}
			c.unswept = to
			break
		}
		count, size = count+1, size+len(stored)
		if written, err = t.sweepValues(written, rev, n, stored); err != nil {
			return errors.Join(err, it.Close())
		}
	}
	return errors.Join(it.Close(), t.deleteDead(written), t.forgetChanges(from, to))
}

// sweepValues appends to written the separate value that a change wrote. It marks the value that
// the change replaced as dead if that is in written, and deletes it otherwise.
func (t *txn) sweepValues(written []storedValue, rev Revision, n uint32, stored []byte) ([]storedValue, error) {
	if _, flags, err := peekChange(stored); err != nil || flags&(separateTo|separateFrom) == 0 {
		return written, err
	}
	e, err := decodeEdit(rev, n, stored)
	if err != nil {
		return nil, err
	}
	if e.rec.separate() {
		written = append(written, storedValue{place: e.rec.place(), size: e.rec.ref.size})
	}
	if !e.old.separate() {
		return written, nil
	}
	i, ok := slices.BinarySearchFunc(written, e.old.place(), func(v storedValue, p place) int { return v.compare(p) })
	if !ok {
		return written, t.deleteValue(storedValue{place: e.old.place(), size: e.old.ref.size})
	}
	written[i].dead = true
	return written, nil
}

// deleteDead deletes the dead ones among consecutive values. A long run is deleted as a range,
// which lets the storage drop whole tables without reading them.
func (t *txn) deleteDead(values []storedValue) (err error) {
	for len(values) > 0 && err == nil {
		n, size := 0, 0
		for ; n < len(values) && values[n].dead; n++ {
			size += values[n].size
		}
		if n > fewChanges || size >= rangeBytes {
			err = t.batch.DeleteRange(t.sp.value(nil, values[0].place), append(t.sp.value(nil, values[n-1].place), 0), nil)
		} else {
			for _, v := range values[:n] {
				err = errors.Join(err, t.deleteValue(v))
			}
		}
		values = values[max(n, 1):]
	}
	return err
}

// deleteValue deletes one separate value. Its size tells the storage what a compaction would gain.
func (t *txn) deleteValue(v storedValue) error {
	t.use(t.sp.value(t.key[:0], v.place))
	if t.m.db.FormatMajorVersion() < pebble.FormatDeleteSizedAndObsolete {
		return t.batch.Delete(t.key, nil)
	}
	return t.batch.DeleteSized(t.key, uint32(v.size), nil)
}

func (t *txn) changesBetween(from, to place) (*pebble.Iterator, error) {
	return t.batch.NewIter(&pebble.IterOptions{LowerBound: t.sp.change(nil, from.rev, from.n), UpperBound: t.sp.change(nil, to.rev, to.n)})
}

// forgetChanges deletes the changes from one place up to another. The batch must be readable.
func (t *txn) forgetChanges(from, to place) error {
	it, err := t.changesBetween(from, to)
	if err != nil {
		return err
	}
	var keys [][]byte
	size := 0
	for ok := it.First(); ok && len(keys) <= fewChanges && size < rangeBytes; ok = it.Next() {
		value := it.LazyValue()
		keys, size = append(keys, slices.Clone(it.Key())), size+value.Len()
	}
	if err := it.Close(); err != nil {
		return err
	}
	if len(keys) > fewChanges || size >= rangeBytes {
		return t.batch.DeleteRange(t.sp.change(nil, from.rev, from.n), t.sp.change(nil, to.rev, to.n), nil)
	}
	for _, key := range keys {
		t.unset(key)
	}
	return nil
}
