package fsm

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// deletePrefix removes the first records whose keys begin with prefix.
func (ab *applyBatch) deletePrefix(prefix []byte) *fsmpb.Result {
	recs, more, err := ab.rowsToDelete(prefix)
	if err != nil {
		return ab.fail(err)
	}
	res := &fsmpb.Result{Status: fsmpb.Result_OK, More: more}
	for _, rec := range recs {
		if ab.purgeIfDead(rec) == nil {
			continue
		}
		res.Deleted++
		if res.Deleted == 1 {
			res.Revision = ab.nextRevision()
		}
		ab.changeRecord(rec.Key, rec, nil)
	}
	upto := ""
	if more {
		upto = string(recs[len(recs)-1].Key)
	}
	ab.state.markCleared(prefix, upto)
	return res
}

// rowsToDelete returns the first records whose keys begin with prefix, as many as one operation may
// remove, and reports whether there are more. Dead records count, because they take as much work.
func (ab *applyBatch) rowsToDelete(prefix []byte) ([]*row, bool, error) {
	cr := ab.state.clearedRangeOf(prefix)
	var f deletePage
	if cr != nil {
		for _, key := range cr.rewritten {
			rec, err := ab.storedRow([]byte(key))
			if err == nil && rec == nil {
				err = fmt.Errorf("%w: no record %q, which was written", ErrCorrupt, key)
			}
			if err != nil || !f.add(rec) {
				return f.recs, f.more, err
			}
		}
		if cr.upto == "" {
			return f.recs, false, nil
		}
	}
	ab.makeReadable()
	err := f.read(ab.batch, ab.gen, prefix, cr)
	return f.recs, f.more, err
}

// A deletePage collects the records that one DeletePrefix removes. It holds at most maxDeleted
// records, and only a single record may exceed MaxDeletedBytes.
type deletePage struct {
	recs []*row
	size int  // of their values
	more bool // there are others
}

// add appends rec unless the page is full, and reports whether it did.
func (f *deletePage) add(rec *row) bool {
	f.size += rec.size()
	f.more = len(f.recs) == maxDeleted || len(f.recs) > 0 && f.size > MaxDeletedBytes
	if !f.more {
		f.recs = append(f.recs, rec)
	}
	return !f.more
}

// read adds the records whose keys begin with prefix, skipping the range that cr covers.
func (f *deletePage) read(r pebble.Reader, gen generationPrefix, prefix []byte, cr *clearedRange) error {
	low := gen.recordKey(nil, prefix)
	end := Successor(low)
	if cr != nil {
		low = append(gen.recordKey(nil, []byte(cr.upto)), 0)
	}
	return eachBetween(r, low, end, func(suffix, value []byte) error {
		rec, err := decodeRow(suffix[1:], value)
		if err == nil && !f.add(rec) {
			return errStopScan
		}
		return err
	})
}

// expireRecords removes records that have not changed since an owner saw their TTL expire.
func (ab *applyBatch) expireRecords(refs []*fsmpb.RecordRef) *fsmpb.Result {
	res := status(fsmpb.Result_OK)
	size := 0
	for _, ref := range refs {
		rec, err := ab.rowWithTTL(ref)
		if err != nil {
			return ab.fail(err)
		}
		if rec == nil {
			continue
		}
		size += rec.size()
		if res.Deleted > 0 && size > MaxDeletedBytes {
			res.More = true
			break
		}
		if res.Deleted == 0 {
			res.Revision = ab.nextRevision()
		}
		res.Deleted++
		ab.changeRecord(rec.Key, rec, nil)
	}
	return res
}

// rowWithTTL returns the record that ref names, or nil if it has changed since or has no TTL.
func (ab *applyBatch) rowWithTTL(ref *fsmpb.RecordRef) (*row, error) {
	rec, err := ab.liveRow(ref.Key)
	changed := rec == nil || uint64(rec.Mod) != ref.Mod
	if err != nil || changed || rec.TTL == 0 {
		return nil, err
	}
	return rec, nil
}

// makeReadable makes the changes collected so far readable through the batch. An indexed batch
// slows every write and few operations need one, so it is created on demand.
func (ab *applyBatch) makeReadable() {
	ab.writeEdits()
	if ab.batch.Indexed() {
		return
	}
	b := ab.m.db.NewIndexedBatch()
	if err := errors.Join(b.Apply(ab.batch, nil), ab.batch.Close()); err != nil {
		ab.fail(err)
	}
	ab.batch = b
}
