package owner

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// Stretch returns a wait that outlasts d on another machine's clock, which may run at 0.99 of this
// clock's rate. Every wait for another node's lease or session is stretched this way.
func Stretch(d time.Duration) time.Duration { return fsm.Outlast(d) }

// A View is what the local Raft node publishes of a group at one instant.
type View struct {
	Self   bool   // the published leader is this node
	Term   uint64 // the published term
	Change uint64 // the group's config-change id
}

// Confirmed reports whether a completed linearizable read proves that this node was the leader in
// that term at some instant during the read. before is a view taken before the read was requested,
// and after is one taken after it was applied here.
//
// The read alone proves nothing, because a follower's read is forwarded and also succeeds. A
// membership change in between voids the proof: with four or more voters, the acknowledgement of a
// removed voter may have been counted.
func Confirmed(before, after View) bool {
	return before.Self && after.Self && before.Term == after.Term && before.Change == after.Change
}

// Leads reports whether v still shows this node as the leader of term.
func Leads(v View, term uint64) bool { return v.Self && v.Term == term }

// An ID identifies a process: a node and one of its incarnations.
type ID struct {
	Node        string
	Incarnation uint64
}

// A Plan says how a confirmed leader makes its claim.
type Plan struct {
	Replaces fsm.Token     // the last claim; the new one is refused if it is no longer the last
	Keep     bool          // keep the token: the last claim is ours and its lease never expired
	Wait     time.Duration // counted from the instant that WaitFrom returns
}

// AfterNotice returns the last claim as a leader may treat it once an owner has said that its token
// ended. Such a notice stays true, because an ended token is never revived. It says nothing about a
// later claim, even by the same process.
func AfterNotice(last fsm.Claim, ended fsm.Token) fsm.Claim {
	if ended != 0 && ended == last.Token {
		last.Released = true
	}
	return last
}

// NeedsConfirmation reports whether a leader must confirm its leadership before it plans to replace
// last, the latest claim that it has applied. A released claim has no lease to wait for. If that
// claim is no longer the latest, the state machine rejects the new one.
func NeedsConfirmation(last fsm.Claim) bool { return !last.Released }

// PlanClaim decides how the confirmed leader me replaces the last claim, which it read after the
// confirmation. held is the token for which this process has a valid lease, or 0. formerDead means
// that the former incarnations of me are known to have ended. That is known only in a group of one
// replica, during the same boot of the same machine.
//
// The wait for another process's unreleased claim uses the lease recorded in that claim, because
// nodes may be configured differently.
func PlanClaim(last fsm.Claim, me ID, held fsm.Token, formerDead bool) Plan {
	p := Plan{Replaces: last.Token}
	ours := last.Node == me.Node && last.Incarnation == me.Incarnation
	former := last.Node == me.Node && last.Incarnation < me.Incarnation
	switch {
	case last.Token == 0 || last.Released:
	case ours && held == last.Token:
		p.Keep = true
	case ours:
		// The lease has expired, and an ended token is never revived. A new token excludes the old
		// one, so no wait is needed.
	case former && formerDead:
	default:
		p.Wait = Stretch(last.Lease)
	}
	return p
}

// MayClaim reports whether a claim may be proposed now, given that its wait counts from from.
func MayClaim(p Plan, from, now time.Duration) bool { return now >= from+p.Wait }

// Owns reports whether an applied claim makes its proposer the owner. This very attempt must have
// been accepted, and the view taken after it was applied must still show the proposer as the leader
// of the claim's term. An earlier attempt that arrives late, forwarded by a deposed leader, must
// not count.
func Owns(applied, attempt uint64, accepted bool, after View, term uint64) bool {
	return applied == attempt && accepted && Leads(after, term)
}

// Extends reports whether a confirmation in term may extend the lease of a token that was claimed
// in claimTerm.
func Extends(claimTerm, term uint64) bool { return claimTerm == term }
