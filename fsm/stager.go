package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// A stager writes the records of a snapshot into a space in bounded batches, and rebuilds the
// indexes.
type stager struct {
	db    *pebble.DB
	sp    space
	batch *pebble.Batch
	key   []byte
	val   []byte

	// The fields below track what has been read. In a snapshot the endings and counters precede the
	// config records. The history follows, and the separate values come last.
	top   counters
	next  place            // at which the history continues, unless its revision has ended
	holes map[place]uint32 // changes that unfinished endings have yet to write, by the first of them
	// Each separate value belongs to one record, or to the one change that replaced that record.
	// unmatched is the sum of the hashes of these references, less those of the values.
	unmatched uint64
}

func (w *stager) add(suffix, value []byte) error {
	if err := w.check(suffix, value); err != nil {
		return err
	}
	w.key = append(append(w.key[:0], w.sp[:]...), suffix...)
	if err := w.batch.Set(w.key, value, nil); err != nil {
		return err
	}
	if w.batch.Len() < restoreBatch {
		return nil
	}
	return w.flush()
}

// check validates config records and their history, which load does not read. load validates
// everything else, including that the session of each ephemeral record exists.
func (w *stager) check(suffix, value []byte) (err error) {
	switch suffix[0] {
	case kindCounters:
		w.top, err = decodeCounters(value)
		w.next = w.top.firstStored()
	case kindEnding:
		e, err := decodeEnding(suffix[1:], value)
		if err != nil {
			return err
		}
		w.holes[place{e.rev, e.next}] = e.left
	case kindValue:
		rev, n, err := parseChange(suffix[1:])
		if err != nil || w.top.version < 2 {
			return fmt.Errorf("%w: separate value under a key of %d bytes at version %d", ErrCorrupt, len(suffix), w.top.version)
		}
		w.unmatched -= hashValue(place{rev, n}, len(value))
	case kindRecord:
		return w.record(suffix[1:], value)
	case kindHistory:
		return w.change(suffix[1:], value)
	}
	return err
}

func (w *stager) record(key, value []byte) error {
	rec, err := decodeRow(key, value)
	w.refer(rec)
	switch {
	case err != nil:
		return err
	case rec.Create == 0 || rec.Create > rec.Mod || rec.Mod > w.top.revision:
		return fmt.Errorf("%w: config record of revision %d, the shard's is %d", ErrCorrupt, rec.Mod, w.top.revision)
	case rec.Session != 0:
		w.key = w.sp.ephemeral(w.key[:0], rec.Session, key)
		return w.batch.Set(w.key, nil, nil)
	case rec.TTL != 0:
		w.key, w.val = w.sp.timed(w.key[:0], key), appendTimed(w.val[:0], &rec.Record)
		return w.batch.Set(w.key, w.val, nil)
	}
	return nil
}

// change checks that no revision is missing in the history, and no change within one.
func (w *stager) change(rest, value []byte) error {
	rev, n, err := parseChange(rest)
	if err != nil {
		return err
	}
	if was := w.next; rev > w.top.revision || !w.reach(place{rev, n}) {
		return fmt.Errorf("%w: change %d.%d where %d.%d is expected", ErrCorrupt, rev, n, was.rev, was.n)
	}
	w.next.n++
	e, err := decodeEdit(rev, n, value)
	w.refer(e.old)
	return err
}

// reach advances the expected place to p, and reports whether no change is missing before p.
func (w *stager) reach(p place) bool {
	for w.next != p {
		if n, ok := w.holes[w.next]; ok {
			delete(w.holes, w.next)
			w.next.n += n
		} else if w.next.n > 0 {
			w.next = place{rev: w.next.rev + 1}
		} else {
			return false
		}
	}
	return true
}

// refer notes that the snapshot must have the row's value, if that is separate.
func (w *stager) refer(r *row) {
	if r.separate() {
		w.unmatched += hashValue(r.place(), r.ref.size)
	}
}

func hashValue(p place, size int) uint64 {
	var b [20]byte
	binary.BigEndian.PutUint64(b[:], uint64(p.rev))
	binary.BigEndian.PutUint32(b[8:], p.n)
	binary.BigEndian.PutUint64(b[12:], uint64(size))
	return xxhash.Sum64(b[:])
}

func (w *stager) flush() error {
	if err := w.batch.Commit(pebble.NoSync); err != nil {
		return err
	}
	w.batch.Reset()
	return nil
}

// finish writes what is left, and the applied index after everything else.
func (w *stager) finish(applied uint64) error {
	if !w.reach(place{rev: w.top.revision + 1}) || len(w.holes) > 0 {
		return fmt.Errorf("%w: history ends before revision %d, the shard's is %d", ErrCorrupt, w.next.rev, w.top.revision)
	}
	if w.unmatched != 0 {
		return fmt.Errorf("%w: separate values do not match their records", ErrCorrupt)
	}
	w.key = w.sp.start(w.key[:0], kindApplied)
	if err := w.batch.Set(w.key, binary.BigEndian.AppendUint64(nil, applied), nil); err != nil {
		return err
	}
	return w.flush()
}
