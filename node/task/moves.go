package task

import (
	"errors"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// This file adds restarts, and the holders of keys with PerKey, to the history of moves. The other
// placements share the history of their shards or partitions.

func (s *localSet) recorder() *moves.Recorder { return bridge.Of(s.n).Moves }

// recordLocked notes how an event, which the plan has yet to apply, affects this node.
func (p *plan) recordLocked(key string, e node.Event, next taskstore.Assignment) {
	recorder, subject, self := p.set.recorder(), moves.Key(p.set.name, key), p.set.n.ID()
	switch last := p.assignments[key]; {
	case next.Holder == "":
		recorder.Forget(subject)
	case next.Holder == last.Holder:
	case next.Holder == self && last.Holder == "" && e.Listed: // The key was here before the node restarted.
		recorder.Assigned(subject, moves.Former{Node: self})
	case next.Holder == self:
		former, registered := p.workers[last.Holder]
		recorder.Assigned(subject, moves.Former{Node: last.Holder, Planned: last.Next == self && registered && former.stays()})
	case last.Holder == self:
		recorder.Ended(subject, p.endCauseLocked())
	case e.Listed: // The key may have left while the plan was being loaded again.
		recorder.Ended(subject, moves.Unknown)
	}
}

// endCauseLocked returns why the plan takes a key from this node.
func (p *plan) endCauseLocked() moves.Cause {
	w := p.follower.Load()
	own, registered := p.workers[p.set.n.ID()]
	switch {
	case w == nil || w.life.Err() != nil:
		return moves.Shutdown
	case !registered:
		return moves.LeaseExpired
	}
	return p.set.recorder().HandOverCause(own.Restriction.Closed)
}

// recordRetirementLocked notes why a supervisor that has had a run is retired.
func (s *supervisor) recordRetirementLocked(cause error) {
	if s.retired || s.current == nil {
		return
	}
	runner := s.holder.runner
	switch {
	case errors.Is(cause, ErrChanged):
		runner.recorder().Restarted(runner.name, s.key, s.current.token, moves.Changed)
	case errors.Is(cause, ErrRestarted):
		runner.recorder().Restarted(runner.name, s.key, s.current.token, moves.Requested)
	case errors.Is(cause, node.ErrLost):
		s.recordLoss()
	}
}

// recordStopLocked notes a stop that is due to a failure or a loss.
func (r *run) recordStopLocked() {
	runner, key := r.runner(), r.supervisor.key
	if r.failed() {
		runner.recorder().Failed(runner.name, key, r.token, runner.rt.Failures.Latest(runner.workOf(key)).Error)
	}
	if r.lock != nil && errors.Is(r.checkLocked(), node.ErrLost) {
		r.supervisor.recordLoss()
	}
}

func (s *supervisor) recordLoss() {
	runner := s.holder.runner
	runner.recorder().Ended(moves.Key(runner.name, s.key), moves.LeaseExpired)
}

func (r *run) recordGrant(lock *node.Lock) {
	r.runner().recorder().Began(moves.Key(r.runner().name, r.supervisor.key), lock.Token())
}
