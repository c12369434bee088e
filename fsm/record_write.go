package fsm

import (
	"fmt"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// An editCursor numbers and timestamps the changes of config records. The changes of a revision are
// numbered from zero without gaps.
type editCursor struct {
	at    int64  // wall clock of the running batch
	count uint32 // number of changes under the current revision
}

// put writes a record.
func (ab *applyBatch) put(s *session, x *fsmpb.Put) *fsmpb.Result {
	old, err := ab.liveRow(x.Key)
	if err != nil {
		return ab.fail(err)
	}
	return ab.replaceRecord(x.Key, old, rowFromPut(s, x), ab.okResult())
}

// deleteKey removes a record. If the record does not exist, it succeeds and changes nothing.
func (ab *applyBatch) deleteKey(key []byte) *fsmpb.Result {
	old, err := ab.liveRow(key)
	if err != nil {
		return ab.fail(err)
	}
	if old == nil {
		return status(fsmpb.Result_OK)
	}
	return ab.replaceRecord(key, old, nil, status(fsmpb.Result_OK))
}

// compareAndSwap writes a record if it is the expected one.
func (ab *applyBatch) compareAndSwap(s *session, x *fsmpb.CompareAndSwap) *fsmpb.Result {
	old, err := ab.liveRow(x.Key)
	switch {
	case err != nil:
		return ab.fail(err)
	case old == nil && x.Expect != 0:
		return status(fsmpb.Result_CONFLICT)
	case old != nil && uint64(old.Mod) != x.Expect:
		old, err = withValue(ab.m.db, ab.gen, old)
		if err != nil {
			return ab.fail(err)
		}
		return &fsmpb.Result{Status: fsmpb.Result_CONFLICT, Record: toMessage(&old.Record)}
	}
	return ab.replaceRecord(x.Key, old, rowFromPut(s, &fsmpb.Put{Key: x.Key, Value: x.Value, Ttl: x.Ttl, Ephemeral: x.Ephemeral}), status(fsmpb.Result_OK))
}

// add adds to a record that is a number.
func (ab *applyBatch) add(x *fsmpb.Add) *fsmpb.Result {
	old, err := ab.liveRowFor(x.Key, true)
	if err != nil {
		return ab.fail(err)
	}
	rec, n, reason := addToRow(old, x)
	if reason != "" {
		return invalid(reason)
	}
	return ab.replaceRecord(x.Key, old, rec, &fsmpb.Result{Status: fsmpb.Result_OK, Number: n})
}

// rowFromPut returns the record that a Put creates. It inherits neither the session nor the TTL of
// the previous record.
func rowFromPut(s *session, x *fsmpb.Put) *row {
	rec := &row{Record: Record{Key: x.Key, Value: x.Value, TTL: time.Duration(x.Ttl)}}
	if x.Ephemeral {
		rec.Session = s.id
	}
	return rec
}

// addToRow returns the record and the number that result from applying an Add to old, or the reason
// why the Add fails. old is nil if the key is absent. The record keeps its session and TTL.
func addToRow(old *row, x *fsmpb.Add) (*row, int64, string) {
	rec := &row{Record: Record{Key: x.Key}}
	n := int64(0)
	if old != nil {
		var err error
		n, err = strconv.ParseInt(string(old.Value), 10, 64)
		if err != nil {
			return nil, 0, "the value is not a number"
		}
		rec.Session, rec.TTL = old.Session, old.TTL
	}
	total := n + x.Delta
	if (total > n) != (x.Delta > 0) {
		return nil, 0, "the sum is beyond 64 bits"
	}
	rec.Value = strconv.AppendInt(nil, total, 10)
	return rec, total, ""
}

// replaceRecord changes one record under a new revision, and sets that revision in res, the
// operation's result.
func (ab *applyBatch) replaceRecord(key []byte, old, rec *row, res *fsmpb.Result) *fsmpb.Result {
	res.Revision = ab.nextRevision()
	ab.changeRecord(key, old, rec)
	return res
}

// nextRevision starts a new revision, which covers all changes of one operation.
func (ab *applyBatch) nextRevision() uint64 {
	ab.state.counters.revision++
	ab.editCursor.count = 0
	return uint64(ab.state.counters.revision)
}

// changeRecord replaces old with rec under the current revision. A nil record means that the key is
// absent. It fills in rec, which the machine owns from then on, queues the write with both indexes
// and the history, and emits an event.
func (ab *applyBatch) changeRecord(key []byte, old, rec *row) {
	rev := ab.state.counters.revision
	if rec != nil {
		rec.Create, rec.Mod, rec.Version = rev, rev, 1
		if old != nil {
			rec.Create, rec.Version = old.Create, old.Version+1
		} else {
			ab.state.records.created++
		}
		if len(rec.Value) >= minSeparate && ab.state.counters.version >= 2 {
			rec.ref = valueRef{ab.editCursor.count, len(rec.Value)}
		}
		ab.indexTTL(rec)
	}
	ab.indexEphemeral(key, old, rec)
	hadTTL := old != nil && old.TTL != 0
	if hadTTL && (rec == nil || rec.TTL == 0) {
		ab.delete(ab.gen.ttlKey(ab.key[:0], key))
	}
	e := edit{rev, ab.editCursor.count, ab.editCursor.at, key, old, rec}
	ab.editCursor.count++
	ab.addEdit(e)
	ab.emitChange(&e)
}

// emitChange updates the caches for a change and emits its event.
func (ab *applyBatch) emitChange(e *edit) {
	ab.state.records.put(e.key, e.rec)
	ab.state.filter.noteEdit(e)
	ab.m.deletions.note(e, ab.state.counters.revision)
	ab.state.noteChange(e.key, e.rec != nil)
	x := Event{Kind: Changed, Name: e.key, Revision: e.rev, Deleted: e.rec == nil, Size: e.historySize()}
	if e.rec != nil {
		x.TTL = e.rec.TTL
	}
	ab.emit(x)
}

// rewrite stores a record again without a new revision. Readers must see no change in it.
func (ab *applyBatch) rewrite(rec *row) {
	ab.writeEdits() // first, because a pending edit may have created the record
	ab.state.records.put(rec.Key, rec)
	ab.val = appendRow(ab.val[:0], rec)
	ab.set(ab.gen.recordKey(ab.key[:0], rec.Key))
	ab.indexTTL(rec)
}

// indexTTL writes the record's entry in the TTL index.
func (ab *applyBatch) indexTTL(rec *row) {
	if rec.TTL != 0 {
		ab.val = appendTimed(ab.val[:0], &rec.Record)
		ab.set(ab.gen.ttlKey(ab.key[:0], rec.Key))
	}
}

// indexEphemeral updates the index of ephemeral records by session.
func (ab *applyBatch) indexEphemeral(key []byte, old, rec *row) {
	var prev, next Token
	if old != nil {
		prev = old.Session
	}
	if rec != nil {
		next = rec.Session
	}
	if prev == next {
		return
	}
	if prev != 0 {
		s := ab.state.sessions[prev]
		if s == nil {
			ab.fail(fmt.Errorf("%w: record %q is attached to session %d, which does not exist", ErrCorrupt, key, prev))
			return
		}
		s.ephemeral--
		ab.delete(ab.gen.ephemeralKey(ab.key[:0], prev, key))
	}
	if next != 0 {
		ab.state.sessions[next].ephemeral++
		ab.val = ab.val[:0]
		ab.set(ab.gen.ephemeralKey(ab.key[:0], next, key))
	}
}

// liveRow returns a record as the running Apply has left it, or nil if the key is absent. The
// record may lack its value.
func (ab *applyBatch) liveRow(key []byte) (*row, error) {
	rec, err := ab.storedRow(key)
	if err != nil {
		return nil, err
	}
	return ab.purgeIfDead(rec), nil
}

// liveRowFor is like liveRow, but also reads the value if the caller needs it. A record that lacks
// its value was read from the storage, so the storage has the value too.
func (ab *applyBatch) liveRowFor(key []byte, needsValue bool) (*row, error) {
	rec, err := ab.liveRow(key)
	if err != nil || !needsValue {
		return rec, err
	}
	return withValue(ab.m.db, ab.gen, rec)
}

// storedRow is like liveRow, but also returns a dead record; see sessionCleanup.
func (ab *applyBatch) storedRow(key []byte) (*row, error) {
	if rec, ok := ab.state.records.get(key); ok {
		return rec, nil
	}
	return getRow(ab.m.db, ab.gen, key)
}

// fail fails the Apply. A record that cannot be read here may be readable on other replicas, so
// continuing would make this replica diverge.
func (ab *applyBatch) fail(err error) *fsmpb.Result {
	if ab.err == nil {
		ab.err = err
	}
	return status(fsmpb.Result_STATUS_UNSPECIFIED)
}
