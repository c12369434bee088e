package fsm

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Each range deletion slows the reads of every shard until the storage has flushed it. So a range
// of up to maxPointDeletes keys is deleted key by key, unless its values add up to
// rangeDeleteBytes.
const (
	maxPointDeletes  = 64
	rangeDeleteBytes = 1 << 20
)

// compact discards the history before a revision. From format 2 on it deletes only the first of
// those changes from the storage, and leaves the rest to Sweep.
func (ab *applyBatch) compact(oldest Revision) *fsmpb.Result {
	c := &ab.state.counters
	if oldest > c.revision+1 {
		return invalid("history does not reach so far")
	}
	oldest = min(oldest, ab.state.cleanups.completeRevision(0, c.revision)+1)
	if oldest <= c.oldest {
		return status(fsmpb.Result_OK)
	}
	from := c.firstStored()
	c.oldest = oldest
	ab.m.listCache.evictBefore(oldest)
	ab.makeReadable()
	var err error
	if c.version < 2 {
		err = ab.deleteChanges(from, historyPos{rev: oldest})
	} else {
		err = ab.sweepHistory(from)
	}
	if err != nil {
		return ab.fail(err)
	}
	return status(fsmpb.Result_OK)
}

// sweep does a bounded part of the deletions that earlier operations have left unfinished.
func (ab *applyBatch) sweep() *fsmpb.Result {
	c := &ab.state.counters
	if c.cleanups > 0 {
		ab.sweepSessions()
	}
	if c.unswept.rev != 0 {
		ab.makeReadable()
		if err := ab.sweepHistory(c.unswept); err != nil {
			return ab.fail(err)
		}
	}
	return &fsmpb.Result{Status: fsmpb.Result_OK, More: c.needSweep()}
}

// NeedsSweep reports whether deletions are unfinished, in which case the owner should propose
// Sweep operations. It waits for a running Apply.
func (m *Machine) NeedsSweep() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.counters.needSweep()
}

// A storedValue locates a separate value that a compacted change wrote. The value may be deleted
// only once it is dead.
type storedValue struct {
	historyPos
	size int
	dead bool // the change that replaced it is being deleted
}

// sweepHistory deletes a bounded number of compacted changes, starting at from, together with the
// separate values that they replaced. The values that they wrote stay until a later change that is
// deleted has replaced them. The batch must be readable.
func (ab *applyBatch) sweepHistory(from historyPos) error {
	c := &ab.state.counters
	to := historyPos{rev: c.oldest}
	c.unswept = historyPos{}
	it, err := ab.changesBetween(from, to)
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
		if count == ab.m.options.compactStep || size >= maxScanBytes {
			to = historyPos{rev, n}
			c.unswept = to
			break
		}
		count, size = count+1, size+len(stored)
		written, err = ab.sweepValues(written, rev, n, stored)
		if err != nil {
			return errors.Join(err, it.Close())
		}
	}
	return errors.Join(it.Close(), ab.deleteDeadValues(written), ab.deleteChanges(from, to))
}

// sweepValues appends to written the separate value that a change wrote. It marks the value that
// the change replaced as dead if that is in written, and deletes it otherwise.
func (ab *applyBatch) sweepValues(written []storedValue, rev Revision, n uint32, stored []byte) ([]storedValue, error) {
	if _, flags, err := peekChange(stored); err != nil || flags&(flagNewSeparate|flagOldSeparate) == 0 {
		return written, err
	}
	e, err := decodeEdit(rev, n, stored)
	if err != nil {
		return nil, err
	}
	if e.rec.separate() {
		written = append(written, storedValue{historyPos: e.rec.valuePos(), size: e.rec.ref.size})
	}
	if !e.old.separate() {
		return written, nil
	}
	i, ok := slices.BinarySearchFunc(written, e.old.valuePos(), func(v storedValue, p historyPos) int { return v.compare(p) })
	if !ok {
		return written, ab.deleteValue(storedValue{historyPos: e.old.valuePos(), size: e.old.ref.size})
	}
	written[i].dead = true
	return written, nil
}

// deleteDeadValues deletes the dead ones among consecutive values. A long run is deleted as a
// range, which lets the storage drop whole tables without reading them.
func (ab *applyBatch) deleteDeadValues(values []storedValue) (err error) {
	for len(values) > 0 && err == nil {
		n, size := 0, 0
		for ; n < len(values) && values[n].dead; n++ {
			size += values[n].size
		}
		if n > maxPointDeletes || size >= rangeDeleteBytes {
			err = ab.batch.DeleteRange(ab.gen.valueKey(nil, values[0].historyPos), append(ab.gen.valueKey(nil, values[n-1].historyPos), 0), nil)
		} else {
			for _, v := range values[:n] {
				err = errors.Join(err, ab.deleteValue(v))
			}
		}
		values = values[max(n, 1):]
	}
	return err
}

// deleteValue deletes one separate value. Its size tells the storage what a compaction would gain.
func (ab *applyBatch) deleteValue(v storedValue) error {
	ab.noteWrite(ab.gen.valueKey(ab.key[:0], v.historyPos))
	if ab.m.db.FormatMajorVersion() < pebble.FormatDeleteSizedAndObsolete {
		return ab.batch.Delete(ab.key, nil)
	}
	return ab.batch.DeleteSized(ab.key, uint32(v.size), nil)
}

func (ab *applyBatch) changesBetween(from, to historyPos) (*pebble.Iterator, error) {
	return ab.batch.NewIter(&pebble.IterOptions{LowerBound: ab.gen.changeKey(nil, from.rev, from.n), UpperBound: ab.gen.changeKey(nil, to.rev, to.n)})
}

// deleteChanges deletes the changes from one position up to another. The batch must be readable.
func (ab *applyBatch) deleteChanges(from, to historyPos) error {
	it, err := ab.changesBetween(from, to)
	if err != nil {
		return err
	}
	var keys [][]byte
	size := 0
	for ok := it.First(); ok && len(keys) <= maxPointDeletes && size < rangeDeleteBytes; ok = it.Next() {
		value := it.LazyValue()
		keys, size = append(keys, slices.Clone(it.Key())), size+value.Len()
	}
	if err := it.Close(); err != nil {
		return err
	}
	if len(keys) > maxPointDeletes || size >= rangeDeleteBytes {
		return ab.batch.DeleteRange(ab.gen.changeKey(nil, from.rev, from.n), ab.gen.changeKey(nil, to.rev, to.n), nil)
	}
	for _, key := range keys {
		ab.delete(key)
	}
	return nil
}
