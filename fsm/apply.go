package fsm

import (
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A txn is one write to the storage. It may cover part of an Apply call or several calls. It
// changes the state in memory and collects the same changes in a batch.
type txn struct {
	m       *Machine
	st      *state
	sp      space
	batch   *pebble.Batch
	index   uint64            // of the last entry applied
	edits   edits             // to config records
	jobs    map[string][]byte // results of completed jobs, as read and recorded in this Apply
	out     *Applied          // outcome of the current entry
	unread  *fsmpb.Result     // see plain; nil if a caller waits for the current entry's results
	before  Token             // last token minted before the current entry
	bundles []*bundle         // to be packed at the end of the entry, once each
	results []remembered      // scratch
	behind  writeBehind
	err     error  // first storage error; it fails the Apply
	key     []byte // scratch
	val     []byte // scratch
}

func (m *Machine) begin(sp space) *txn {
	index := m.applied.Load()
	return &txn{m: m, st: m.st, sp: sp, batch: m.db.NewBatch(), index: index, behind: writeBehind{index: index, counters: m.st.counters}}
}

// run applies entries in order until the batch is large enough, and returns how many it finished.
// It stops when the storage fails, or at the first entry that it cannot understand. That entry's
// error is also in its Applied.
func (t *txn) run(es []Entry, cmds []command, done *[]Applied) (n int, err error) {
	for i, e := range es {
		if e.Index <= t.index {
			continue
		}
		if t.size() >= applyBytes {
			return i, nil
		}
		*done = append(*done, Applied{Index: e.Index, Attempt: cmds[i].entry.GetAttempt()})
		t.out, t.before = &(*done)[len(*done)-1], t.st.counters.tokens
		t.unread = nil
		if wanted := t.m.options.Wanted; wanted != nil && !wanted(t.out.Attempt) {
			t.unread = new(fsmpb.Result)
		}
		t.out.Err = t.entry(cmds[i])
		t.pack()
		if t.err != nil {
			return i, t.err
		}
		if errors.Is(t.out.Err, ErrVersion) {
			return i, t.out.Err
		}
		t.index = e.Index
		t.behind.logBytes += entryBytes + len(e.Data)
	}
	return len(es), nil
}

// size returns the size of the uncommitted changes in bytes.
func (t *txn) size() int {
	return t.batch.Len() + t.behind.valueBytes + t.behind.editBytes
}

func (t *txn) entry(c command) error {
	if err := c.admit(t.m.options.MaxVersion, t.st.counters.version); err != nil {
		return err
	}
	if claim := c.entry.GetClaim(); claim != nil {
		return t.claim(claim)
	}
	b := c.entry.GetBatch()
	if !t.st.claim.AcceptsStamp(Token(b.Stamp)) {
		return ErrStale
	}
	if err := t.m.options.understand(b); err != nil {
		return err
	}
	t.edits.at = b.At
	if len(b.Ops) >= manyEvents {
		t.out.Events = make([]Event, 0, len(b.Ops)) // most operations emit one event
	}
	if t.unread == nil {
		t.out.Results = make([]*fsmpb.Result, 0, len(b.Ops))
	}
	for _, op := range b.Ops {
		if res := t.op(Token(b.Stamp), op); t.unread == nil {
			t.out.Results = append(t.out.Results, res)
		}
	}
	return nil
}

// plain returns an OK result for an operation that adds only a token or a revision to it. If no
// caller waits for the result, as on a follower, one value is reused, and remember copies its
// numbers.
func (t *txn) plain() *fsmpb.Result {
	if t.unread == nil {
		return status(fsmpb.Result_OK)
	}
	t.unread.Status, t.unread.Token, t.unread.Revision = fsmpb.Result_OK, 0, 0
	return t.unread
}

// op applies one operation of a batch. The operation's session must be alive. A duplicate gets the
// remembered result and is not applied again. Operations that follow a Release in the same batch
// are fenced, as a later batch would be.
func (t *txn) op(stamp Token, op *fsmpb.Op) *fsmpb.Result {
	if !t.st.claim.AcceptsStamp(stamp) {
		return status(fsmpb.Result_FENCED)
	}
	if op.Session == 0 {
		return t.fresh(nil, op)
	}
	s := t.st.sessions[Token(op.Session)]
	switch {
	case s == nil:
		return status(fsmpb.Result_NO_SESSION)
	case op.Seq == 0 || op.Low >= op.Seq:
		return invalid("seq is not above zero and low")
	}
	t.acknowledge(s, op.Low)
	if i, ok := s.find(op.Seq); ok {
		return s.results[i].answer()
	}
	switch {
	case op.Seq <= s.low:
		return status(fsmpb.Result_BELOW)
	case len(s.results) >= MaxResults:
		return invalid("too many operations are not acknowledged")
	}
	res := t.fresh(s, op)
	if !s.ended {
		t.remember(s, op.Seq, trim(res))
	}
	return res
}

// fresh applies an operation that is not a duplicate. The operation must be well formed and known
// in the cluster's version, and its guards must be current.
func (t *txn) fresh(s *session, op *fsmpb.Op) *fsmpb.Result {
	if reason := faultIn(op); reason != "" {
		return invalid(reason)
	}
	if t.m.options.since(op) > t.st.counters.version {
		return invalid("operation is newer than the cluster's version")
	}
	for _, g := range op.Guards {
		if !t.st.current(g) {
			return status(fsmpb.Result_FENCED)
		}
	}
	return t.do(s, op)
}

func (t *txn) do(s *session, op *fsmpb.Op) *fsmpb.Result {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_OpenSession:
		return t.openSession(k.OpenSession)
	case *fsmpb.Op_EndSessions:
		return t.endSessions(k.EndSessions)
	case *fsmpb.Op_EndFormer:
		return t.endFormer(k.EndFormer)
	case *fsmpb.Op_Renew:
		return t.renew(k.Renew.Ids)
	case *fsmpb.Op_Checkpoint:
		return t.checkpoint(k.Checkpoint.Sessions)
	case *fsmpb.Op_Release:
		return t.release(k.Release)
	case *fsmpb.Op_Raise:
		return t.raise(k.Raise.Version)
	case *fsmpb.Op_Lock:
		return t.lock(s, op.Seq, k.Lock)
	case *fsmpb.Op_Unlock:
		return t.unlock(k.Unlock)
	case *fsmpb.Op_CancelLock:
		return t.cancelLock(s, k.CancelLock.Seq)
	case *fsmpb.Op_Touch:
		return status(fsmpb.Result_OK)
	}
	if res := t.doConfig(s, op); res != nil {
		return res
	}
	return t.doHold(op)
}

// doConfig applies an operation on config records. It returns nil for any other operation.
func (t *txn) doConfig(s *session, op *fsmpb.Op) *fsmpb.Result {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_Put:
		return t.put(s, k.Put)
	case *fsmpb.Op_Delete:
		return t.deleteKey(k.Delete.Key)
	case *fsmpb.Op_CompareAndSwap:
		return t.compareAndSwap(s, k.CompareAndSwap)
	case *fsmpb.Op_Add:
		return t.add(k.Add)
	case *fsmpb.Op_Txn:
		return t.transact(s, k.Txn)
	case *fsmpb.Op_DeletePrefix:
		return t.deletePrefix(k.DeletePrefix.Prefix)
	case *fsmpb.Op_ExpireRecords:
		return t.expireRecords(k.ExpireRecords.Records)
	case *fsmpb.Op_AgeRecords:
		return t.ageRecords(k.AgeRecords.Records)
	case *fsmpb.Op_Compact:
		return t.compact(Revision(k.Compact.Oldest))
	case *fsmpb.Op_Sweep:
		return t.sweep()
	}
	return nil
}

// doHold applies an operation on a hold or a waiter.
func (t *txn) doHold(op *fsmpb.Op) *fsmpb.Result {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_SetPermits:
		return t.setPermits(k.SetPermits)
	case *fsmpb.Op_SetValue:
		return t.setValue(k.SetValue)
	case *fsmpb.Op_Transfer:
		return t.transfer(k.Transfer)
	case *fsmpb.Op_Force:
		return t.force(k.Force)
	case *fsmpb.Op_RequestRevoke:
		return t.requestRevoke(k.RequestRevoke)
	case *fsmpb.Op_Started:
		return t.started(k.Started)
	case *fsmpb.Op_EndGrace:
		return t.endGrace(k.EndGrace)
	case *fsmpb.Op_JobDone:
		return t.jobDone(k.JobDone)
	case *fsmpb.Op_JobForget:
		return t.jobForget(k.JobForget)
	case *fsmpb.Op_PassTime:
		return t.passTime(k.PassTime)
	}
	return invalid("no kind") // faultIn has refused it
}

// current reports whether the grant that a guard names is current.
func (st *state) current(g *fsmpb.Guard) bool {
	switch g.Kind {
	case fsmpb.Guard_LOCK:
		return st.holder(fsmpb.Lock_LOCK, g.Name, g.Token) != nil
	case fsmpb.Guard_ELECTION:
		return st.holder(fsmpb.Lock_ELECTION, g.Name, g.Token) != nil
	case fsmpb.Guard_JOB:
		return st.holder(fsmpb.Lock_JOB, g.Name, g.Token) != nil
	case fsmpb.Guard_OWNERSHIP:
		return st.claim.AcceptsStamp(Token(g.Token))
	case fsmpb.Guard_SESSION:
		return st.sessions[Token(g.Token)] != nil
	}
	return false
}

// commit writes the uncommitted changes. Nothing is synced.
func (t *txn) commit() error {
	t.writeMarked()
	t.writeEdits()
	if t.st.counters != t.behind.counters {
		t.val = appendCounters(t.val[:0], t.st.counters)
		t.set(t.sp.start(t.key[:0], kindCounters))
	}
	if t.index != t.behind.index {
		t.val = binary.BigEndian.AppendUint64(t.val[:0], t.index)
		t.set(t.sp.start(t.key[:0], kindApplied))
	}
	if t.err != nil || t.batch.Empty() {
		return t.err
	}
	return t.batch.Commit(pebble.NoSync)
}

// mint returns a new token. Tokens are never reused.
func (t *txn) mint() Token {
	t.st.counters.tokens++
	return t.st.counters.tokens
}

// set writes the scratch value under key, which becomes the scratch key.
func (t *txn) set(key []byte) {
	t.use(key)
	if err := t.batch.Set(key, t.val, nil); err != nil && t.err == nil {
		t.err = err
	}
}

// unset deletes key, which becomes the scratch key.
func (t *txn) unset(key []byte) {
	t.use(key)
	if err := t.batch.Delete(key, nil); err != nil && t.err == nil {
		t.err = err
	}
}

// use notes that key is written or deleted.
func (t *txn) use(key []byte) {
	t.key = key
	t.behind.due = t.behind.due || !deferrable(key[spaceLen])
}

func (t *txn) tell(e Event) { t.out.Events = append(t.out.Events, e) }

func status(s fsmpb.Result_Status) *fsmpb.Result { return &fsmpb.Result{Status: s} }

func invalid(reason string) *fsmpb.Result {
	return &fsmpb.Result{Status: fsmpb.Result_INVALID, Reason: reason}
}
