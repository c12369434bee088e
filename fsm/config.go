package fsm

import (
	"fmt"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// edits tracks the progress of an Apply through its changes of config records.
type edits struct {
	at   int64  // wall clock of the running batch
	done uint32 // number of changes under the current revision
}

// put writes a record.
func (t *txn) put(s *session, x *fsmpb.Put) *fsmpb.Result {
	old, err := t.record(x.Key)
	if err != nil {
		return t.broken(err)
	}
	return t.replace(x.Key, old, written(s, x), t.plain())
}

// deleteKey removes a record. If the record does not exist, it succeeds and changes nothing.
func (t *txn) deleteKey(key []byte) *fsmpb.Result {
	old, err := t.record(key)
	if err != nil {
		return t.broken(err)
	}
	if old == nil {
		return status(fsmpb.Result_OK)
	}
	return t.replace(key, old, nil, status(fsmpb.Result_OK))
}

// compareAndSwap writes a record if it is the expected one.
func (t *txn) compareAndSwap(s *session, x *fsmpb.CompareAndSwap) *fsmpb.Result {
	old, err := t.record(x.Key)
	switch {
	case err != nil:
		return t.broken(err)
	case old == nil && x.Expect != 0:
		return status(fsmpb.Result_CONFLICT)
	case old != nil && uint64(old.Mod) != x.Expect:
		if old, err = withValue(t.m.db, t.sp, old); err != nil {
			return t.broken(err)
		}
		return &fsmpb.Result{Status: fsmpb.Result_CONFLICT, Record: toMessage(&old.Record)}
	}
	return t.replace(x.Key, old, written(s, &fsmpb.Put{Key: x.Key, Value: x.Value, Ttl: x.Ttl, Ephemeral: x.Ephemeral}), status(fsmpb.Result_OK))
}

// add adds to a record that is a number.
func (t *txn) add(x *fsmpb.Add) *fsmpb.Result {
	old, err := t.recordFor(x.Key, true)
	if err != nil {
		return t.broken(err)
	}
	rec, n, reason := sum(old, x)
	if reason != "" {
		return invalid(reason)
	}
	return t.replace(x.Key, old, rec, &fsmpb.Result{Status: fsmpb.Result_OK, Number: n})
}

// written returns the record that a Put creates. It inherits neither the session nor the TTL of the
// previous record.
func written(s *session, x *fsmpb.Put) *row {
	rec := &row{Record: Record{Key: x.Key, Value: x.Value, TTL: time.Duration(x.Ttl)}}
	if x.Ephemeral {
		rec.Session = s.id
	}
	return rec
}

// sum returns the record and the number that result from applying an Add to old, or the reason why
// the Add fails. old is nil if the key is absent. The record keeps its session and TTL.
func sum(old *row, x *fsmpb.Add) (*row, int64, string) {
	rec := &row{Record: Record{Key: x.Key}}
	n := int64(0)
	if old != nil {
		var err error
		if n, err = strconv.ParseInt(string(old.Value), 10, 64); err != nil {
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

// replace changes one record under a new revision, and sets that revision in res, the operation's
// result.
func (t *txn) replace(key []byte, old, rec *row, res *fsmpb.Result) *fsmpb.Result {
	res.Revision = t.revise()
	t.change(key, old, rec)
	return res
}

// revise starts a new revision, which covers all changes of one operation.
func (t *txn) revise() uint64 {
	t.st.counters.revision++
	t.edits.done = 0
	return uint64(t.st.counters.revision)
}

// change replaces old with rec under the current revision. A nil record means that the key is
// absent. It fills in rec, which the machine owns from then on, queues the write with both indexes
// and the history, and emits an event.
func (t *txn) change(key []byte, old, rec *row) {
	rev := t.st.counters.revision
	if rec != nil {
		rec.Create, rec.Mod, rec.Version = rev, rev, 1
		if old != nil {
			rec.Create, rec.Version = old.Create, old.Version+1
		}
		if len(rec.Value) >= minSeparate && t.st.counters.version >= 2 {
			rec.ref = valueRef{t.edits.done, len(rec.Value)}
		}
		t.time(rec)
	}
	t.hang(key, old, rec)
	if old != nil && old.TTL != 0 && (rec == nil || rec.TTL == 0) {
		t.unset(t.sp.timed(t.key[:0], key))
	}
	e := edit{rev, t.edits.done, t.edits.at, key, old, rec}
	t.edits.done++
	t.addEdit(e)
	t.announce(&e)
}

// announce updates the caches for a change and emits its event.
func (t *txn) announce(e *edit) {
	t.st.recent.put(e.key, e.rec)
	t.st.noteChange(e.key, e.rec != nil)
	x := Event{Kind: Changed, Name: e.key, Revision: e.rev, Deleted: e.rec == nil, Size: e.historySize()}
	if e.rec != nil {
		x.TTL = e.rec.TTL
	}
	t.tell(x)
}

// rewrite stores a record again without a new revision. Readers must see no change in it.
func (t *txn) rewrite(rec *row) {
	t.writeEdits() // first, because a pending edit may have created the record
	t.st.recent.put(rec.Key, rec)
	t.val = appendRow(t.val[:0], rec)
	t.set(t.sp.record(t.key[:0], rec.Key))
	t.time(rec)
}

// time writes the record's entry in the TTL index.
func (t *txn) time(rec *row) {
	if rec.TTL != 0 {
		t.val = appendTimed(t.val[:0], &rec.Record)
		t.set(t.sp.timed(t.key[:0], rec.Key))
	}
}

// hang updates the index of ephemeral records by session.
func (t *txn) hang(key []byte, old, rec *row) {
	var was, is Token
	if old != nil {
		was = old.Session
	}
	if rec != nil {
		is = rec.Session
	}
	if was == is {
		return
	}
	if was != 0 {
		s := t.st.sessions[was]
		if s == nil {
			t.broken(fmt.Errorf("%w: record %q goes with session %d, which is not there", ErrCorrupt, key, was))
			return
		}
		s.ephemeral--
		t.unset(t.sp.ephemeral(t.key[:0], was, key))
	}
	if is != 0 {
		t.st.sessions[is].ephemeral++
		t.val = t.val[:0]
		t.set(t.sp.ephemeral(t.key[:0], is, key))
	}
}

// record returns a record as the running Apply has left it, or nil if the key is absent. The record
// may lack its value.
func (t *txn) record(key []byte) (*row, error) {
	rec, err := t.stored(key)
	if err != nil {
		return nil, err
	}
	return t.alive(rec), nil
}

// recordFor is like record, but also reads the value if the caller needs it. A record that lacks
// its value was read from the storage, so the storage has the value too.
func (t *txn) recordFor(key []byte, needsValue bool) (*row, error) {
	rec, err := t.record(key)
	if err != nil || !needsValue {
		return rec, err
	}
	return withValue(t.m.db, t.sp, rec)
}

// stored is like record, but also returns a dead record; see ending.
func (t *txn) stored(key []byte) (*row, error) {
	if rec, ok := t.st.recent.get(key); ok {
		return rec, nil
	}
	return getRow(t.m.db, t.sp, key)
}

// broken fails the Apply. A record that cannot be read here may be readable on other replicas, so
// continuing would make this replica diverge.
func (t *txn) broken(err error) *fsmpb.Result {
	if t.err == nil {
		t.err = err
	}
	return status(fsmpb.Result_STATUS_UNSPECIFIED)
}
