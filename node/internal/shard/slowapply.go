package shard

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A replica whose state machine hangs still votes and stores entries, but cannot apply its own claim. This
// file keeps the leadership away from such a replica. It affects no lease or session.

var errApplyHangs = errors.New("the state machine does not apply entries")

// appliesSlowly reports whether another voter with the same log would be a better candidate.
func (rep *Replica) appliesSlowly() bool {
	return rep.raft.ApplyDelay(rep.local.ID) > rep.rt.Timing().Election/10
}

// applyHangs reports whether another election costs less than waiting for the state machine.
func (rep *Replica) applyHangs() bool {
	return rep.raft.ApplyDelay(rep.local.ID) > rep.rt.Timing().Election/2
}

// stepDownIfApplyHangs transfers the leadership of a replica that cannot own the shard. Such a replica wins
// an election if it has the longest log, or if it hangs only afterwards. The leadership loop cannot do this,
// because it may be waiting for the state machine.
func (rep *Replica) stepDownIfApplyHangs() {
	stuck := rep.heldToken() == 0 && rep.View().Self && rep.applyHangs()
	if !stuck || !rep.steppingDown.CompareAndSwap(false, true) {
		return
	}
	rep.rt.Tasks.Go(func() { // Stops after a leader poll and an election timeout, or with the node.
		defer rep.steppingDown.Store(false)
		rep.failures.recordFailure(errApplyHangs)
		to := rep.promptVoter(rep.rt.Ctx)
		if to == nil || rep.heldToken() != 0 {
			return
		}
		rep.rt.Log.Warn("transferring leadership", "shard", rep.local.ID, "replica", to.GetId(), "err", errApplyHangs)
		if rep.raft.Transfer(rep.local.ID, to.GetId()) == nil {
			syncx.Sleep(rep.rt.Ctx, rep.rt.Timing().Election) // Raft abandons the transfer by then.
		}
	})
}

// promptVoter returns the voter with the longest log among those that follow this leader and apply promptly.
// It returns nil if there is none, as when an expensive entry delays all replicas.
func (rep *Replica) promptVoter(ctx context.Context) (best *wire.Replica) {
	voters, longest := rep.transferTargets(errApplyHangs), uint64(0)
	for i, reply := range rep.askOpinions(ctx, voters) {
		prompt := reply.GetOpinion() == wire.CanvassReply_LEADER_ALIVE && !reply.GetSlowApply()
		if prompt && reply.GetLastIndex() > longest {
			best, longest = voters[i], reply.GetLastIndex()
		}
	}
	return best
}
