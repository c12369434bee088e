package shard

import (
	"errors"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
)

// announce tells the observers that the ownership has begun after the given claim. An ownership
// that has already ended is never reported.
func (o *Ownership) announce(previous fsm.Claim) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.announced = o.endedAt.Load() == 0
	o.recordBeginLocked(previous)
	switch {
	case !o.announced:
	case previous.Node == "":
		o.report(base.CauseFirst)
	case previous.Released:
		o.report(base.CauseHandover)
	default:
		o.report(base.CauseFailover)
	}
}

// announceEndLocked tells the observers why the ownership has ended.
func (o *Ownership) announceEndLocked(cause error, leaseValid bool) {
	o.recordEndLocked(cause, leaseValid)
	if !o.announced || !o.rt.Observers.Any() {
		return
	}
	switch handedOver := errors.Is(cause, base.ErrHandedOver); {
	case handedOver && (o.yielding.Load() || o.retiring.Load()):
		o.report(base.CauseShutdown)
	case handedOver && o.peers.Gossip.Self().Drains:
		o.report(base.CauseDrain)
	case handedOver:
		o.report(base.CauseRebalance)
	case o.rt.Stopping():
		o.report(base.CauseStopped)
	case o.store.Stalled():
		o.report(base.CauseDiskStalled)
	case !leaseValid:
		o.report(base.CauseLeaseExpired)
	default:
		o.report(base.CauseSuperseded)
	}
}

func (o *Ownership) report(cause string) {
	if o.rt.Observers.Any() {
		o.rt.Observers.Ownership(base.OwnershipChange{Shard: int(o.local.ID), Token: uint64(o.token), Cause: cause, At: o.rt.Env.Date()})
	}
}
