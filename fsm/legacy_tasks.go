package fsm

import (
	"bytes"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// This file keeps a task paused when a transaction without conditions overwrites its value, whose prefix
// marks the pause. Only clients of release 0.5.0 changed tasks in that way.
//
// The behaviour of this file is frozen. Old logs contain these transactions, and every replica must reach
// the same state from them.

// These values are part of format 6, so they stay the same even if package task changes its records.
const (
	taskRecords  = "oarlock/task/" // followed by SET/KEY
	pausedPrefix = "paused:"
)

// isOldTaskWrite reports whether op, which is part of x, is an old client's put or deletion of a task.
func (ab *applyBatch) isOldTaskWrite(x *fsmpb.Txn, op *fsmpb.TxnOp) bool {
	if ab.state.counters.version < 6 || len(x.If) > 0 || readsValue(op) {
		return false
	}
	return isTaskRecord(command.TxnOpKey(op))
}

// keepTaskPause returns the operation to apply in place of an old client's write. If the task is
// paused, the result writes the prefix and the new value, if any. old is nil if the task is absent.
func keepTaskPause(op *fsmpb.TxnOp, old *row) *fsmpb.TxnOp {
	if old == nil || !bytes.HasPrefix(old.Value, []byte(pausedPrefix)) {
		return op
	}
	value := bytes.TrimPrefix(op.GetPut().GetValue(), []byte(pausedPrefix))
	if len(pausedPrefix)+len(value) > MaxValue { // No release writes a task of that size.
		return op
	}
	put := &fsmpb.Put{Key: command.TxnOpKey(op), Value: append([]byte(pausedPrefix), value...)}
	return &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Put{Put: put}}
}

func isTaskRecord(key []byte) bool {
	name, ok := bytes.CutPrefix(key, []byte(taskRecords))
	if !ok {
		return false
	}
	_, task, _ := bytes.Cut(name, []byte("/"))
	return len(task) > 0
}
