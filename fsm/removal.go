package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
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
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Deleted: uint64(len(recs)), More: more}
	if len(recs) > 0 {
		res.Revision = t.revise()
	}
	for _, rec := range recs {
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
// remove, and reports whether there are more.
func (t *txn) first(prefix []byte) ([]*Record, bool, error) {
	e := t.st.emptiedBy(prefix)
	var f firstRecords
	if e != nil {
		for _, key := range e.since {
			rec, err := t.record([]byte(key))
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
	recs []*Record
	size int  // of their values
	more bool // there are others
}

// add reports whether there was room.
func (f *firstRecords) add(rec *Record) bool {
	f.size += len(rec.Value)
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
		rec, err := decodeRecord(it.Key()[spaceLen+1:], v)
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if !f.add(&rec) {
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
		if size += len(rec.Value); res.Deleted > 0 && size > MaxDeletedBytes {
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
// TTL. Each record is rewritten with its value, so the work is bounded. To finish, repeat the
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
		if size += len(rec.Value); size > MaxDeletedBytes && size > len(rec.Value) {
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
func (t *txn) timed(ref *fsmpb.RecordRef) (*Record, error) {
	rec, err := t.record(ref.Key)
	if err != nil || rec == nil || uint64(rec.Mod) != ref.Mod || rec.TTL == 0 {
		return nil, err
	}
	return rec, nil
}

// deleteEphemeral removes the records attached to the ended sessions, ordered by session and key,
// under one revision. It returns that revision, or zero if there were no records.
func (t *txn) deleteEphemeral(ended []*session) (rev uint64) {
	var owners []*session
	for _, s := range ended {
		if s.ephemeral > 0 {
			owners = append(owners, s)
		}
	}
	if len(owners) == 0 {
		return 0
	}
	slices.SortFunc(owners, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	t.readable()
	rev = t.revise()
	for _, s := range owners {
		keys, err := ephemeralKeys(t.batch, t.sp, s)
		if err != nil {
			t.broken(err)
			return 0
		}
		for _, key := range keys {
			rec, err := t.record(key)
			if err == nil && rec == nil {
				err = fmt.Errorf("%w: no record %q, which goes with session %d", ErrCorrupt, key, s.id)
			}
			if err != nil {
				t.broken(err)
				return 0
			}
			t.change(key, rec, nil)
		}
	}
	return rev
}

// ephemeralKeys returns the keys of the records that are attached to a session.
func ephemeralKeys(r pebble.Reader, sp space, s *session) (keys [][]byte, err error) {
	low := sp.ephemeral(nil, s.id, nil)
	err = eachBetween(r, low, Successor(low), func(suffix, _ []byte) error {
		keys = append(keys, slices.Clone(suffix[1+8:]))
		return nil
	})
	return keys, err
}

// compact forgets the history before a revision.
func (t *txn) compact(oldest Revision) *fsmpb.Result {
	c := &t.st.counters
	switch {
	case oldest > c.revision+1:
		return invalid("history does not reach so far")
	case oldest <= c.oldest:
		return status(fsmpb.Result_OK)
	}
	if err := t.forgetChanges(t.sp.change(nil, c.oldest, 0), t.sp.change(nil, oldest, 0)); err != nil {
		return t.broken(err)
	}
	c.oldest = oldest
	return status(fsmpb.Result_OK)
}

// fewChanges is the largest number of changes that are deleted one by one.
const fewChanges = 64

// forgetChanges deletes the changes between two keys. A few changes are deleted one by one, because
// each range deletion slows the reads of every shard until the storage has flushed it.
func (t *txn) forgetChanges(low, high []byte) error {
	t.readable()
	it, err := t.batch.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
	if err != nil {
		return err
	}
	var keys [][]byte
	for ok := it.First(); ok && len(keys) <= fewChanges; ok = it.Next() {
		keys = append(keys, slices.Clone(it.Key()))
	}
	if err := it.Close(); err != nil {
		return err
	}
	if len(keys) > fewChanges {
		return t.batch.DeleteRange(low, high, nil)
	}
	for _, key := range keys {
		t.unset(key)
	}
	return nil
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
