package shard

import (
	"context"
	"sync/atomic"
	"time"
)

// OutOfSync reports whether this node may be missing the shard's commits. That is the case if there
// is no local replica, or if the replica has applied nothing yet (like one that was just created),
// is partitioned, or is waiting for a stalled disk.
func (local *Local) OutOfSync() bool {
	rep, m := local.Replica(), local.Machine()
	return rep == nil || m == nil || m.Applied() == 0 || rep.outOfSync.Load() || local.store.Stalled()
}

// updateSyncState updates whether the local replica receives the shard's commits. The replica is
// out of sync if it has had no leader that it can reply to for longer than an election takes. It
// stays so until it has caught up, and it must also catch up after it is opened. A non-voting
// replica never reports a missing leader, so it always counts as out of sync.
//
// When the state changes, watchers are woken so that they switch to a remote replica or back to the
// local one.
func (rep *Replica) updateSyncState() {
	host := rep.raft
	silent := func() bool {
		return rep.now()-time.Duration(rep.leaderContactAt.Load()) > 2*rep.rt.Timing().Election
	}
	leader, _ := host.Leader(rep.local.ID)
	if leader != 0 {
		rep.leaderSeenAt.Store(int64(rep.now()))
	}
	if rep.canReplyTo(leader) {
		if leader != rep.ID && silent() {
			// The replica was partitioned and must catch up again. It may need a snapshot, which it
			// rejects while its disk is nearly full.
			rep.hasCaughtUp.Store(false)
		}
		rep.leaderContactAt.Store(int64(rep.now()))
		if !rep.hasCaughtUp.Load() && rep.checking.CompareAndSwap(false, true) {
			rep.rt.Tasks.Go(func() { // The goroutine stops within an election timeout.
				defer rep.checking.Store(false)
				if host.Read(rep.rt.Ctx, rep.local.ID, rep.rt.Timing().Election) == nil {
					rep.hasCaughtUp.Store(true)
					rep.leaderChanged()
				}
			})
		}
	}
	if !rep.isVoter.Load() && host.Voters(rep.local.ID)[rep.ID] != "" {
		rep.isVoter.Store(true)
	}
	outOfSync := !rep.hasCaughtUp.Load() || !rep.isVoter.Load() || silent()
	if rep.outOfSync.Swap(outOfSync) != outOfSync {
		rep.local.feed.Reset(0)
	}
}

// canReplyTo reports whether the local replica can reply to the leader, where 0 means no leader. A
// leader that gets no replies never resends lost entries, without which the replica accepts nothing
// newer. Meanwhile the leader's heartbeats keep the replica from starting an election.
func (rep *Replica) canReplyTo(leader uint64) bool {
	node := rep.local.NodeOf(leader)
	return leader == rep.ID || leader != 0 && (node == "" || rep.raft.Reaches(node))
}

// syncState tracks whether the shard's commits reach the local replica. Only the periodic sync
// check updates it.
type syncState struct {
	// When the shard was last known to have a leader, or when the replica was started, as time
	// since boot.
	leaderSeenAt atomic.Int64
	// When the replica could last answer a leader, as time since boot. Zero means never.
	leaderContactAt atomic.Int64
	isVoter         atomic.Bool // false while a replica that just joined is not yet a voter
	outOfSync       atomic.Bool // the shard's commits may not be reaching this replica
	hasCaughtUp     atomic.Bool // the replica has caught up since it was opened or partitioned
	checking        atomic.Bool // a catch-up check is in progress
}

// Refresh waits until the local replica has applied everything that is committed now, and reports
// whether it has.
func (rep *Replica) Refresh(ctx context.Context) bool {
	now := int64(rep.now())
	if rep.raft.ReadShared(ctx, rep.local.ID, rep.rt.Timing().Election) != nil {
		return false
	}
	for {
		at := rep.freshAt.Load()
		if at >= now || rep.freshAt.CompareAndSwap(at, now) {
			return true
		}
	}
}

// IsVoter reports whether the replica votes. A replica that has just joined does not.
func (rep *Replica) IsVoter() bool { return rep.isVoter.Load() }

// Leaderless returns how long ago the replica last knew of a leader, or was started.
func (rep *Replica) Leaderless() time.Duration {
	return rep.now() - time.Duration(rep.leaderSeenAt.Load())
}

// CatchingUp reports whether the replica started with the node and has not been refreshed since.
func (rep *Replica) CatchingUp() bool { return !rep.added && rep.freshAt.Load() == 0 }

// CatchUp waits until the local replica has applied all committed entries. The timeout is that of
// raft.Host.ReadShared.
func (local *Local) CatchUp(ctx context.Context, timeout time.Duration) error {
	return local.raft.ReadShared(ctx, local.ID, timeout)
}
