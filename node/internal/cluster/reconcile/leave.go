package reconcile

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// errReplacedGroup means that a recovery has replaced a replica's group, or is about to.
var errReplacedGroup = errors.New("the replica's group is not the shard's current group")

// MayRun applies owner.MayRun to a replica on this node.
func (rc *Reconciler) MayRun(local *shard.Local, replica uint64) bool {
	return owner.MayRun(replica, rc.dir.State().Recovery.Intents[int(local.ID)], local.Epoch())
}

// LeaveReplacedGroup stops the local replica if it may no longer run. The replica then neither votes nor
// renews sessions. Its data stays, because the recovery may need it.
func (rc *Reconciler) LeaveReplacedGroup(ctx context.Context, local *shard.Local) error {
	if err := rc.starting.Lock(ctx); err != nil {
		return err
	}
	defer rc.starting.Unlock()
	rep := local.Replica()
	if rep == nil || rc.MayRun(local, rep.ID) {
		return nil
	}
	rc.rt.Log.Warn("replica leaves its group for a recovery", "shard", local.ID, "replica", rep.ID)
	return errors.Join(local.StopReplica(rep), rc.recordJoined(local, false))
}

// keptForRecovery reports whether package recovery decides when the replica's data is deleted.
func (rc *Reconciler) keptForRecovery(shard, replica uint64) bool {
	local := rc.shards.Locals[shard]
	return !rc.MayRun(local, replica) || owner.IsFirstReplica(replica) && replica == local.LocalReplica()
}
