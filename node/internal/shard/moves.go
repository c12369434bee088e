package shard

import (
	"errors"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
)

// recordBeginLocked adds the ownership to the history of moves.
func (o *Ownership) recordBeginLocked(previous fsm.Claim) {
	if o.moves == nil || !o.announced {
		return
	}
	subject := moves.Shard(int(o.local.ID))
	o.moves.Assigned(subject, moves.Former{Node: previous.Node, Incarnation: previous.Incarnation, Planned: previous.Released})
	o.moves.Began(subject, o.token)
}

// recordEndLocked notes why the ownership has ended, for the next owner to ask.
func (o *Ownership) recordEndLocked(err error, leaseValid bool) {
	if o.moves == nil || !o.announced {
		return
	}
	cause := moves.Unknown
	switch {
	case errors.Is(err, base.ErrHandedOver):
		cause = o.moves.HandOverCause(o.local.Restriction().Refuses(o.local.ID))
	case o.store.Stalled():
		cause = moves.Unfit
	case !leaseValid:
		cause = moves.LeaseExpired
	}
	o.moves.Ended(moves.Shard(int(o.local.ID)), cause)
}
