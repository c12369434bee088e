package shard

import (
	"errors"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A recovered shard may have forgotten completed jobs and alarms. Its owner starts none until an
// operator resumes them, whatever the caller knows of the recovery.

// holdsJob reports whether op asks for a run that must not start. A request that does not wait comes
// from CompleteJob, and runs nothing.
func (o *Ownership) holdsJob(op *fsmpb.Op) bool {
	lock := op.GetLock()
	if lock.GetKind() != fsmpb.Lock_JOB || lock.GetTry() || !o.local.JobsHeld() {
		return false
	}
	// The previous owner may have learned of the end of the hold sooner, and applied the operation.
	if _, applied := o.Machine().Result(fsm.Token(op.GetSession()), op.GetSeq()); applied {
		return false
	}
	job, err := o.Machine().Job(lock.GetName())
	if err != nil && !errors.Is(err, fsm.ErrNotFound) {
		o.ReadFailed()
	}
	return err != nil || job.Done == 0
}

// HoldsAlarms reports whether q looks for alarms that must not start.
func (o *Ownership) HoldsAlarms(q *wire.ListRecords) bool {
	return o.local.JobsHeld() && keyspace.IsAlarmScan(string(q.GetFrom()), string(q.GetTo()))
}
