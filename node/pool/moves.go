package pool

import (
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
)

func (p *Pool) recorder() *moves.Recorder { return bridge.Of(p.n).Moves }

func (p *Pool) subject(id partitionID) moves.Subject {
	return moves.Partition(p.name, id.index, id.size)
}

// recordAssigned notes which worker an earlier view had for a partition that comes to this node.
func (p *Pool) recordAssigned(id partitionID, reason assign.Reason, earlier, current *view) {
	former := moves.Former{Node: earlier.assignee(id.index)}
	switch {
	case former.Node == "":
		former.Vacant = len(earlier.table) > 0
	case former.Node != p.n.ID():
		former.Planned = reason != assign.Failed && reason != assign.Placed && current.workers[former.Node].active()
	}
	p.recorder().Assigned(p.subject(id), former)
}

// recordStep notes the partitions that one step brings to this node. A worker that catches up sees only the
// result of several steps, and would miss that its partition has been elsewhere.
func (p *Pool) recordStep(before assign.Table, current *view) {
	earlier, self := &view{table: before}, p.n.ID()
	if current.sharesTable(earlier) {
		return
	}
	for index, slot := range current.table {
		if slot.Worker == self && earlier.assignee(index) != self {
			p.recordAssigned(partitionID{len(current.table), index}, slot.Reason, earlier, current)
		}
	}
}

// recordEnd notes why the slot is about to give up its lock.
func (s *slot) recordEnd(lock *node.Lock) {
	cause := s.endCause(lock)
	s.recorder().Ended(s.subject(s.id), cause)
	if cause == moves.Shutdown && !s.expectsSuccessor() && !s.restarts() {
		s.recorder().Vacated(s.subject(s.id))
	}
}

func (s *slot) endCause(lock *node.Lock) moves.Cause {
	v := s.view.Load()
	own, registered := v.workers[s.n.ID()]
	switch cause := s.recorder().HandOverCause(own.Restriction.Closed); {
	case lock.Check() != nil:
		return moves.LeaseExpired
	case s.wanted.Err() != nil, syncx.IsClosed(s.shuttingDown):
		return moves.Shutdown
	case !registered, !s.member.Current():
		return moves.LeaseExpired
	case cause != moves.Balance:
		return cause
	case len(v.table) != s.id.size:
		return moves.Split
	case s.reassigned(v):
		return moves.Balance
	}
	return moves.Unknown // An operator, or a worker with a newer plan, has asked for the lock.
}
