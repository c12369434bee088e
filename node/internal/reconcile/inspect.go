package reconcile

import (
	"context"

	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// The functions in this file let tests of whole nodes run single steps.

// ErrStillInLayout is the error of [Reconciler.RemoveReplica] for a replica that is in the layout.
var ErrStillInLayout = errStillInLayout

// AddReplica starts a new replica of the shard on this node.
func (rc *Reconciler) AddReplica(local *shard.Local, id uint64) error {
	return rc.addReplica(local, id)
}

// RemoveReplica stops and erases a replica unless the shard still needs it.
func (rc *Reconciler) RemoveReplica(ctx context.Context, local *shard.Local, rep *shard.Replica) error {
	return rc.removeReplica(ctx, local, rep)
}

// EraseReplica deletes the log and state of a stopped replica without any check.
func (rc *Reconciler) EraseReplica(ctx context.Context, local *shard.Local, rep *shard.Replica) error {
	return rc.eraseReplica(ctx, local.ID, rep.ID, rep.Machine())
}

// HasQuorumWithout reports whether a majority of the other voters keeps up.
func (c *Members) HasQuorumWithout(ctx context.Context, m owner.Members, excluded uint64) bool {
	return c.hasQuorumWithout(ctx, m, excluded)
}
