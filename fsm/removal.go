package fsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// deletePrefix removes the first records whose keys begin with prefix.
func (t *txn) deletePrefix(prefix []byte) *fsmpb.Result {
	recs, more, err := t.first(prefix)
	if err != nil {
		return t.broken(err)
	}
	res := &fsmpb.Result{Status: fsmpb.Result_OK, More: more}
	for _, rec := range recs {
		if t.alive(rec) == nil {
			continue
		}
		if res.Deleted++; res.Deleted == 1 {
			res.Revision = t.revise()
		}
		t.change(rec.Key, rec, nil)
	}
	upto := ""
	if more {
		upto = string(recs[len(recs)-1].Key)
	}
	t.st.empty(prefix, upto)
	return res
}

// first returns the first records whose keys begin with prefix, as many as one operation may
// remove, and reports whether there are more. Dead records count, because they take as much work.
func (t *txn) first(prefix []byte) ([]*row, bool, error) {
	e := t.st.emptiedBy(prefix)
	var f firstRecords
	if e != nil {
		for _, key := range e.since {
			rec, err := t.stored([]byte(key))
			if err == nil && rec == nil {
				err = fmt.Errorf("%w: no record %q, which was written", ErrCorrupt, key)
			}
			if err != nil || !f.add(rec) {
				return f.recs, f.more, err
			}
		}
		if e.upto == "" {
			return f.recs, false, nil
		}
	}
	t.readable()
	err := f.read(t.batch, t.sp, prefix, e)
	return f.recs, f.more, err
}

// firstRecords gathers as many records as one operation may remove.
type firstRecords struct {
	recs []*row
	size int  // of their values
	more bool // there are others
}

// add reports whether there was room.
func (f *firstRecords) add(rec *row) bool {
	f.size += rec.size()
	f.more = len(f.recs) == MaxDeleted || len(f.recs) > 0 && f.size > MaxDeletedBytes
	if !f.more {
		f.recs = append(f.recs, rec)
	}
	return !f.more
}

// read adds the records whose keys begin with prefix, skipping the range that e covers.
func (f *firstRecords) read(r pebble.Reader, sp space, prefix []byte, e *emptied) error {
	low := sp.record(nil, prefix)
	end := Successor(low)
	if e != nil {
		low = append(sp.record(nil, []byte(e.upto)), 0)
	}
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: end})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return errors.Join(err, it.Close())
		}
		rec, err := decodeRow(it.Key()[spaceLen+1:], v)
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if !f.add(rec) {
			break
		}
	}
	return it.Close()
}

// expireRecords removes records that have not changed since an owner saw their TTL expire.
func (t *txn) expireRecords(refs []*fsmpb.RecordRef) *fsmpb.Result {
	res := status(fsmpb.Result_OK)
	size := 0
	for _, ref := range refs {
		rec, err := t.timed(ref)
		if err != nil {
			return t.broken(err)
		}
		if rec == nil {
			continue
		}
		if size += rec.size(); res.Deleted > 0 && size > MaxDeletedBytes {
			res.More = true
			break
		}
		if res.Deleted == 0 {
			res.Revision = t.revise()
		}
		res.Deleted++
		t.change(rec.Key, rec, nil)
	}
	return res
}

// ageRecords records the age of records with a TTL, for the next owner. The age is capped at the
// TTL. A record may be rewritten with its value, so the work is bounded. To finish, repeat the
// operation or send one that names only the remaining records.
func (t *txn) ageRecords(refs []*fsmpb.RecordRef) *fsmpb.Result {
	res := status(fsmpb.Result_OK)
	size := 0
	for i, ref := range refs {
		rec, err := t.timed(ref)
		if err != nil {
			return t.broken(err)
		}
		if rec == nil || time.Duration(ref.Age) <= rec.Age || rec.Age == rec.TTL {
			continue
		}
		if size += rec.size(); size > MaxDeletedBytes && size > rec.size() {
			res.More, res.Number = true, int64(i)
			break
		}
		aged := *rec
		aged.Age = min(time.Duration(ref.Age), rec.TTL)
		t.rewrite(&aged)
	}
	return res
}

// timed returns the record that ref names, or nil if it has changed since or has no TTL.
func (t *txn) timed(ref *fsmpb.RecordRef) (*row, error) {
	rec, err := t.record(ref.Key)
	if err != nil || rec == nil || uint64(rec.Mod) != ref.Mod || rec.TTL == 0 {
		return nil, err
	}
	return rec, nil
}

// readable makes the changes collected so far readable through the batch. An indexed batch slows
// every write and few operations need one, so it is created on demand.
func (t *txn) readable() {
	t.writeEdits()
	if t.batch.Indexed() {
		return
	}
	b := t.m.db.NewIndexedBatch()
	if err := errors.Join(b.Apply(t.batch, nil), t.batch.Close()); err != nil {
		t.broken(err)
	}
	t.batch = b
}
