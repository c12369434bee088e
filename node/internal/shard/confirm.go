package shard

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// keepAliveInterval is how often a sleeping group confirms its lease through Raft as well.
// Dragonboat closes a connection that it has not used for a minute. Roll calls need that connection,
// and so does the quick detection of a crash.
const keepAliveInterval = 20 * time.Second

// confirmInterval returns the time between confirmations. With the default lease it equals
// pollInterval, so that the process wakes once for both. It does not grow with the lease, because
// confirmations are also heartbeats for the followers whose timeouts are still short.
func (s *shared) confirmInterval() time.Duration { return s.rt.Config.OwnerLease / 4 }

// confirmLeases starts a confirmation of each lease in every interval, until ctx ends. The shards
// share one roll call to each node. A shard that is awake also confirms through Raft.
func (s *Set) confirmLeases(ctx context.Context) {
	ticker := env.NewBeat(s.rt.Clock, s.confirmInterval())
	defer ticker.Stop()
	calls, keptAlive := map[string][]raftnet.Call{}, time.Now()
	for ticker.Wait(ctx) {
		keepAlive := time.Since(keptAlive) >= keepAliveInterval
		if keepAlive {
			keptAlive = time.Now()
		}
		// While the disk is slow, idle shards confirm through Raft too. One shard's hanging write may
		// block the Raft groups of others, and a roll call would not notice that.
		t0, slow := s.rt.Clock.Now(), s.store.Slow()
		for _, local := range s.Locals {
			if rep := local.Replica(); rep != nil && (slow || !rep.callRoll(t0, calls) || keepAlive) {
				rep.callBusyRoll(t0, calls)
				syncx.Wake(rep.confirmDue)
			}
		}
		for node, c := range calls {
			if len(c) == 0 {
				delete(calls, node)
				continue
			}
			s.raft.CallRoll(node, raftnet.RollCall{Began: t0, Interval: s.confirmInterval(), Calls: c})
			calls[node] = c[:0]
		}
	}
}

// confirmLoop confirms the lease through Raft. It starts one confirmation at once, because the claim
// may have used up most of the lease. It then starts another whenever one is due, whether or not one
// is pending. After an election timeout without a proposal, it lets the shard sleep.
func (o *Ownership) confirmLoop(ctx context.Context) {
	rep := o.replica
	var pending sync.WaitGroup
	defer pending.Wait()
	defer o.raft.Wake(o.local.ID)
	select {
	// Discard a signal that is left over from before this ownership.
	case <-rep.confirmDue:
	default:
	}
	for proposals, since := uint64(0), time.Now(); ; {
		pending.Go(func() { o.confirm(ctx) }) // Stops when the read ends, or with ctx.
		if n := o.raft.Proposals(o.local.ID); n != proposals || rep.roll.Load() != nil {
			proposals, since = n, time.Now()
		} else if time.Since(since) >= o.rt.Timing().Election {
			since = time.Now()
			pending.Go(func() { o.openRoll(ctx, n) }) // Stops when its read ends, or with ctx.
		}
		select {
		case <-rep.confirmDue:
		case <-ctx.Done():
			return
		}
		if rep.needsBusyRoll() {
			pending.Go(func() { o.openBusyRoll(ctx) }) // Stops when its read ends, or with ctx.
		}
	}
}

// confirm extends the lease if Raft confirms the leadership.
func (o *Ownership) confirm(ctx context.Context) {
	term := o.term.Load()
	t0, ok := o.replica.confirmLeadership(ctx, term)
	// Retry a quick failure. For example, a change of members voids a confirmation.
	if !ok && o.rt.Clock.Now()-t0 < o.rt.Config.OwnerLease/10 {
		t0, ok = o.replica.confirmLeadership(ctx, term)
	}
	if ok && owner.Extends(o.term.Load(), term) {
		o.replica.busy.calls.Store(0)
		o.extend(t0)
	}
}
