package shard

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// longApplyTimeouts is the number of election timeouts for which roll calls keep the lease of a shard
// that waits while another shard's entry is applied.
const longApplyTimeouts = 10

// A busyRoll keeps the lease of a shard that is awake while its confirmations through Raft are late.
// Those wait for Raft's workers, and so for another shard's election or for Pebble's switch to a new
// log file. A roll call waits only for the network.
type busyRoll struct {
	roll atomic.Pointer[roll] // valid in its term, until the second change of the membership; may be nil
	// calls counts the roll calls since Raft last confirmed the lease. They end after an election
	// timeout, so that an owner whose Raft group is stuck loses the shard.
	calls atomic.Int64
}

// needsBusyRoll reports whether the shard has no busy roll, or one from before the last membership change.
func (rep *Replica) needsBusyRoll() bool {
	r := rep.busy.roll.Load()
	return r == nil || r.at.Committed < rep.raft.LastChange(rep.local.ID, rep.ID)
}

// openBusyRoll adds the shard to the roll calls of busy shards.
func (o *Ownership) openBusyRoll(ctx context.Context) {
	if o.mayCallRoll(o.raft.Position(o.local.ID, o.replica.ID)) {
		_, _ = o.ReadMembers(ctx, o.rt.Timing().Election) // The next confirmation tries again.
	}
}

// updateBusyRoll takes the voters that were read after the position.
func (o *Ownership) updateBusyRoll(at owner.Position, members owner.Members) {
	at.Committed = max(at.Committed, members.Change) // The read may include a later change.
	if next := o.newRoll(at, members); next != nil {
		o.replica.busy.update(next, members.Change, o.raft.LastChange(o.local.ID, o.replica.ID))
	}
}

// update replaces the roll only if next includes a later membership change, because the answers in
// flight are lost. changed is the index of next's membership, and lastChange is that of the owner's log.
func (b *busyRoll) update(next *roll, changed, lastChange uint64) {
	if lastChange <= next.at.Committed {
		changed = max(changed, lastChange) // The voters also count a change that was rejected.
	}
	for {
		r := b.roll.Load()
		current := r != nil && r.at.Committed >= changed
		if current || b.roll.CompareAndSwap(r, next) {
			return
		}
	}
}

// callBusyRoll adds the shard's calls to a roll call that began at t0, if this node owns the shard
// and does not call it as an idle one.
func (rep *Replica) callBusyRoll(t0 time.Duration, calls map[string][]raftnet.Call) {
	r, shard := rep.busy.roll.Load(), rep.local.ID
	if r == nil {
		return
	}
	// The log may grow between these reads. The position comes first, so that LastChange covers its index.
	// priorChange comes last, so that a second change in between drops the roll.
	at := rep.raft.Position(shard, rep.ID)
	at.Committed = owner.BusyIndex(r.at.Committed, at.Committed, rep.raft.LastChange(shard, rep.ID))
	if !r.ownership.lease.Good(t0) || !owner.PresentBusy(r.at, at, rep.priorChange()) {
		rep.busy.roll.CompareAndSwap(r, nil)
		return
	}
	if rep.roll.Load() != nil {
		return
	}
	unconfirmed := time.Duration(rep.busy.calls.Add(1)) * rep.confirmInterval()
	election := rep.rt.Timing().Election
	excused := unconfirmed <= election || unconfirmed <= longApplyTimeouts*election && rep.raft.BehindOtherShard(shard)
	if excused && !rep.diskHangs() {
		r.begin(t0)
		r.addCalls(calls, raftnet.Call{Shard: shard, At: at.AsBusy()})
	}
}

// diskHangs reports whether this node's disk is too slow to commit entries. The node then does not
// confirm the leases of busy shards by roll call.
func (s *shared) diskHangs() bool {
	return s.store.Stalled() || s.store.Slow() || s.store.Guard.Overdue(s.rt.Timing().Election)
}
