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

const (
	taskRecords  = "oarlock/task/" // followed by SET/KEY
	pausedPrefix = "paused:"
)

// keepTaskPause returns the operation to apply in place of op, which is part of x. If an old client
// writes or deletes a paused task, the result writes the prefix and the new value, if any.
func (ab *applyBatch) keepTaskPause(x *fsmpb.Txn, op *fsmpb.TxnOp) (*fsmpb.TxnOp, error) {
	key := command.TxnOpKey(op)
	if ab.state.counters.version < 6 || len(x.If) > 0 || readsValue(op) || !isTaskRecord(key) {
		return op, nil
	}
	old, err := ab.liveRowFor(key, true)
	if err != nil || old == nil || !bytes.HasPrefix(old.Value, []byte(pausedPrefix)) {
		return op, err
	}
	value := bytes.TrimPrefix(op.GetPut().GetValue(), []byte(pausedPrefix))
	if len(pausedPrefix)+len(value) > MaxValue { // No release writes a task of that size.
		return op, nil
	}
	put := &fsmpb.Put{Key: key, Value: append([]byte(pausedPrefix), value...)}
	return &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Put{Put: put}}, nil
}

func isTaskRecord(key []byte) bool {
	name, ok := bytes.CutPrefix(key, []byte(taskRecords))
	if !ok {
		return false
	}
	_, task, _ := bytes.Cut(name, []byte("/"))
	return len(task) > 0
}
