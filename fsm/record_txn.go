package fsm

import (
	"bytes"
	"cmp"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// A plannedChange is a change that a transaction will make once all its operations have succeeded.
// At least one of old and rec is set.
type plannedChange struct {
	key      []byte
	old, rec *row
}

// transact applies one branch of a transaction, or nothing if any of its operations fails. No
// branch changes a key twice, so all changes follow from the previous state and are planned before
// any is made.
func (ab *applyBatch) transact(s *session, x *fsmpb.Txn) *fsmpb.Result {
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Succeeded: true}
	for _, c := range x.If {
		rec, err := ab.liveRowFor(c.Key, c.Target == fsmpb.Condition_VALUE)
		if err != nil {
			return ab.fail(err)
		}
		res.Succeeded = res.Succeeded && conditionHolds(c, rec)
	}
	ops := x.Then
	if !res.Succeeded {
		ops = x.Else
	}
	var steps []plannedChange
	for _, op := range ops {
		oldTaskWrite := ab.isOldTaskWrite(x, op)
		old, err := ab.liveRowFor(command.TxnOpKey(op), readsValue(op) || oldTaskWrite)
		if err != nil {
			return ab.fail(err)
		}
		if oldTaskWrite {
			op = keepTaskPause(op, old)
		}
		answer, rec, reason := planTxnOp(s, op, old)
		if reason != "" {
			return invalid(reason)
		}
		res.Answers = append(res.Answers, answer)
		if rec != nil || answer.Deleted {
			steps = append(steps, plannedChange{command.TxnOpKey(op), old, rec})
		}
	}
	if len(steps) > 0 {
		ab.nextRevision()
	}
	for _, c := range steps {
		ab.changeRecord(c.key, c.old, c.rec)
	}
	res.Revision = uint64(ab.state.counters.revision)
	return trimAnswers(res, maxAnswers)
}

// planTxnOp returns the answer to one operation of a transaction and the record that it writes, or
// the reason why it fails. old is nil if the key is absent.
func planTxnOp(s *session, op *fsmpb.TxnOp, old *row) (answer *fsmpb.TxnAnswer, rec *row, reason string) {
	answer = &fsmpb.TxnAnswer{}
	switch k := op.Kind.(type) {
	case *fsmpb.TxnOp_Put:
		rec = rowFromPut(s, k.Put)
	case *fsmpb.TxnOp_Delete:
		answer.Deleted = old != nil
	case *fsmpb.TxnOp_Add:
		rec, answer.Number, reason = addToRow(old, k.Add)
	case *fsmpb.TxnOp_Read:
		if old != nil {
			answer.Found, answer.Record = true, toMessage(&old.Record)
		}
	}
	return answer, rec, reason
}

// conditionHolds reports whether a condition holds for rec, which is nil if the key is absent.
func conditionHolds(c *fsmpb.Condition, rec *row) bool {
	var n int64
	switch {
	case c.Target == fsmpb.Condition_VALUE && rec == nil:
		return c.Compare == fsmpb.Condition_NOT_EQUAL
	case c.Target == fsmpb.Condition_VALUE:
		return satisfies(c.Compare, bytes.Compare(rec.Value, c.Value))
	case rec == nil:
	case c.Target == fsmpb.Condition_EXISTS:
		n = 1
	case c.Target == fsmpb.Condition_VERSION:
		n = rec.Version
	case c.Target == fsmpb.Condition_MOD:
		n = int64(rec.Mod)
	case c.Target == fsmpb.Condition_CREATE:
		n = int64(rec.Create)
	}
	return satisfies(c.Compare, cmp.Compare(n, c.Number))
}

// satisfies reports whether order, a result of cmp.Compare, satisfies want.
func satisfies(want fsmpb.Condition_Compare, order int) bool {
	switch want {
	case fsmpb.Condition_NOT_EQUAL:
		return order != 0
	case fsmpb.Condition_LESS:
		return order < 0
	case fsmpb.Condition_GREATER:
		return order > 0
	}
	return order == 0
}

// readsValue reports whether an operation of a transaction needs the record's current value.
func readsValue(op *fsmpb.TxnOp) bool { return op.GetRead() != nil || op.GetAdd() != nil }
