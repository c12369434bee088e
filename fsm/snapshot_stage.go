package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// A stager writes the records of a snapshot into a generation in bounded batches, and rebuilds the
// indexes. No reader sees that generation until the whole snapshot has been checked.
type stager struct {
	db    *pebble.DB
	gen   generationPrefix
	batch *pebble.Batch
	key   []byte
	val   []byte

	// The fields below track what has been read. In a snapshot the session cleanups and counters
	// precede the config records. The history follows, and the separate values come last.
	counters counters
	next     historyPos            // at which the history continues, unless its revision has ended
	holes    map[historyPos]uint32 // number of changes that a cleanup has yet to write, by first position
	// Each separate value belongs to one record, or to the one change that replaced that record.
	// unmatched is the sum of the hashes of these references, less those of the values.
	unmatched uint64
}

func (w *stager) add(suffix, value []byte) error {
	if err := w.check(suffix, value); err != nil {
		return err
	}
	w.key = append(append(w.key[:0], w.gen[:]...), suffix...)
	if err := w.batch.Set(w.key, value, nil); err != nil {
		return err
	}
	if w.batch.Len() < restoreBatch {
		return nil
	}
	return flushBatch(w.batch)
}

// check validates config records and their history, which load does not read. load validates
// everything else, including that the session of each ephemeral record exists.
func (w *stager) check(suffix, value []byte) (err error) {
	switch suffix[0] {
	case kindCounters:
		w.counters, err = decodeCounters(value)
		w.next = w.counters.firstStored()
	case kindCleanup:
		sc, err := decodeCleanup(suffix[1:], value)
		if err != nil {
			return err
		}
		w.holes[historyPos{sc.rev, sc.next}] = sc.remaining
	case kindValue:
		rev, n, err := parseChangeKey(suffix[1:])
		if err != nil || w.counters.version < 2 {
			return fmt.Errorf("%w: separate value under a key of %d bytes at version %d", ErrCorrupt, len(suffix), w.counters.version)
		}
		w.unmatched -= hashValue(historyPos{rev, n}, len(value))
	case kindRecord:
		return w.indexRecord(suffix[1:], value)
	case kindHistory:
		return w.checkChange(suffix[1:], value)
	}
	return err
}

func (w *stager) indexRecord(key, value []byte) error {
	rec, err := decodeRow(key, value)
	w.expectValue(rec)
	switch {
	case err != nil:
		return err
	case rec.Create == 0 || rec.Create > rec.Mod || rec.Mod > w.counters.revision:
		return fmt.Errorf("%w: config record of revision %d, the shard's is %d", ErrCorrupt, rec.Mod, w.counters.revision)
	case rec.Session != 0:
		w.key = w.gen.ephemeralKey(w.key[:0], rec.Session, key)
		return w.batch.Set(w.key, nil, nil)
	case rec.TTL != 0:
		w.key, w.val = w.gen.ttlKey(w.key[:0], key), appendTimed(w.val[:0], &rec.Record)
		return w.batch.Set(w.key, w.val, nil)
	}
	return nil
}

// checkChange checks that no revision is missing in the history, and no change within one.
func (w *stager) checkChange(rest, value []byte) error {
	rev, n, err := parseChangeKey(rest)
	if err != nil {
		return err
	}
	prev := w.next
	if rev > w.counters.revision || !w.advanceTo(historyPos{rev, n}) {
		return fmt.Errorf("%w: change %d.%d where %d.%d is expected", ErrCorrupt, rev, n, prev.rev, prev.n)
	}
	w.next.n++
	e, err := decodeEdit(rev, n, value)
	w.expectValue(e.old)
	return err
}

// advanceTo advances the expected position to p, and reports whether no change is missing before p.
func (w *stager) advanceTo(p historyPos) bool {
	for w.next != p {
		if n, ok := w.holes[w.next]; ok {
			delete(w.holes, w.next)
			w.next.n += n
		} else if w.next.n > 0 {
			w.next = historyPos{rev: w.next.rev + 1}
		} else {
			return false
		}
	}
	return true
}

// expectValue notes that the snapshot must have the row's value, if that is separate.
func (w *stager) expectValue(r *row) {
	if r.separate() {
		w.unmatched += hashValue(r.valuePos(), r.ref.size)
	}
}

func hashValue(p historyPos, size int) uint64 {
	var b [20]byte
	binary.BigEndian.PutUint64(b[:], uint64(p.rev))
	binary.BigEndian.PutUint32(b[8:], p.n)
	binary.BigEndian.PutUint64(b[12:], uint64(size))
	return xxhash.Sum64(b[:])
}

// flushBatch commits b without syncing, and resets it for further writes.
func flushBatch(b *pebble.Batch) error {
	if err := b.Commit(pebble.NoSync); err != nil {
		return err
	}
	b.Reset()
	return nil
}

// finish writes what is left, and the applied index after everything else.
func (w *stager) finish(applied uint64) error {
	if !w.advanceTo(historyPos{rev: w.counters.revision + 1}) || len(w.holes) > 0 {
		return fmt.Errorf("%w: history ends before revision %d, the shard's is %d", ErrCorrupt, w.next.rev, w.counters.revision)
	}
	if w.unmatched != 0 {
		return fmt.Errorf("%w: separate values do not match their records", ErrCorrupt)
	}
	w.key = w.gen.key(w.key[:0], kindApplied)
	if err := w.batch.Set(w.key, binary.BigEndian.AppendUint64(nil, applied), nil); err != nil {
		return err
	}
	return flushBatch(w.batch)
}
