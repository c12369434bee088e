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
	roll atomic.Pointer[roll] // valid until the term or the membership changes; may be nil
	// calls counts the roll calls since Raft last confirmed the lease. They end after an election
	// timeout, so that an owner whose Raft group is stuck loses the shard.
	calls atomic.Int64
}

// openBusyRoll adds the shard to the roll calls of busy shards.
func (o *Ownership) openBusyRoll(ctx context.Context) {
	o.replica.busy.roll.CompareAndSwap(nil, o.readRoll(ctx))
}

// callBusyRoll adds the shard's calls to a roll call that began at t0, if this node owns the shard
// and does not call it as an idle one.
func (rep *Replica) callBusyRoll(t0 time.Duration, calls map[string][]raftnet.Call) {
	r, shard := rep.busy.roll.Load(), rep.local.ID
	if r == nil {
		return
	}
	// The position is read first, so the roll's voters are still those at its committed index.
	at := rep.raft.Position(shard, rep.ID)
	if !r.ownership.lease.Good(t0) || !owner.PresentBusy(r.at, at, rep.raft.LastChange(shard, rep.ID)) {
		rep.busy.roll.Store(nil)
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
