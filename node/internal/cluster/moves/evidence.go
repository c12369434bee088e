package moves

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
)

// recentStart is for how long a plan may still name a node because of that node's previous process.
const recentStart = 10 * time.Minute

// evidence is what a new holder has found out about the former holder of some subjects.
type evidence struct {
	former Former
	member membership.Member // zero if gossip does not know the node
	answer answer
	err    error // why there is no answer
}

// reached reports whether a process of the node has replied.
func (e evidence) reached() bool { return e.err == nil || errors.Is(e.err, errors.ErrUnsupported) }

// leaving reports whether the node has announced its shutdown, and has not died during that shutdown.
func (e evidence) leaving() bool {
	return e.member.State == membership.Left || e.member.Leaves && e.member.State != membership.Failed
}

// conclusive reports whether it is useless to ask again.
func (e evidence) conclusive() bool {
	if e.err == nil {
		return !slices.Contains(e.answer.Ends, stillHeld)
	}
	return e.reached() || e.leaving()
}

// cause returns why the node lost the subject with the index i in the question.
func (e evidence) cause(i int) Cause {
	if e.err != nil {
		return e.inferredCause()
	}
	switch end := e.answer.Ends[i]; {
	case end == Balance && e.member.Shaky: // The peers know of a crash loop before the node does.
		return Unfit
	case end == "" && e.heldByPreviousProcess():
		return e.answer.LastExit
	case end == "", end == stillHeld:
		return e.inferredCause()
	default:
		return end
	}
}

func (e evidence) heldByPreviousProcess() bool {
	if e.former.Incarnation != 0 {
		return e.former.Incarnation+1 == e.answer.Incarnation
	}
	return !e.former.Planned && e.answer.Incarnation > 1 && e.answer.Uptime < recentStart
}

// inferredCause returns the cause as far as it can be told without the node's own account.
func (e evidence) inferredCause() Cause {
	m := e.member
	otherProcess := e.former.Incarnation != 0 && e.former.Incarnation != m.Incarnation
	switch {
	case m.ID == "", otherProcess:
		return Unknown
	case e.leaving() && m.Drains && !m.Ephemeral: // An ephemeral node drains as part of its shutdown.
		return Drain
	case e.leaving():
		return Shutdown
	case e.former.Planned && !m.Leaves:
		return handOverCause(m)
	case e.former.Planned, e.reached():
		return Unknown
	case errors.Is(e.err, syscall.ECONNREFUSED), peer.IsReplaced(e.err):
		return Crash
	}
	// A silent node may be partitioned, frozen or without power. In each case it has not renewed its lease.
	return LeaseExpired
}

// handOverCause returns why a node that stays gives up a valid hold.
func handOverCause(m membership.Member) Cause {
	switch {
	case m.Drains:
		return Drain
	case fitness.Of(m) != fitness.Fit:
		return Unfit
	}
	return Balance
}
