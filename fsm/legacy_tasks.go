package fsm

import (
	"bytes"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// This file keeps tasks paused beside clients of release 0.5.0, which can outlast the rise to format 6.
//
// Package task marks a pause with a prefix of the task's value, so that an old worker cannot start the
// task. An old client would overwrite that prefix. It changes tasks in transactions without conditions,
// whereas newer clients always have a condition.
//
// The behaviour of this file is frozen, even once no such client runs. Old logs contain these
// transactions, and every replica must apply them as the replicas of earlier releases did.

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
