//go:build integration

package owner

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// rules holds the functions that the node uses. A mutant replaces one of them.
type rules struct {
	claim    claimRules
	lease    leaseRules
	session  sessionRules
	apply    applyRules
	rollCall rollCallRules
	resize   resizeRules
	broken   steps
}

type claimRules struct {
	confirmed func(before, after View) bool
	plan      func(fsm.Claim, ID, fsm.Token, bool) Plan
	waitFrom  func(t0 time.Duration, owner string, voters map[uint64]string, votes []Vote) time.Duration
	lastHeard func(received, silence time.Duration) time.Duration
	mayClaim  func(p Plan, from, now time.Duration) bool
	owns      func(applied, attempt uint64, accepted bool, after View, term uint64) bool

	afterNotice func(fsm.Claim, fsm.Token) fsm.Claim
}

type leaseRules struct {
	good    func(int64, time.Duration) bool
	extend  func(w int64, now, until time.Duration) int64
	extends func(claimTerm, term uint64) bool
	leads   func(View, uint64) bool
}

type sessionRules struct {
	adopted       func(ttl, silence, now time.Duration) Session
	renew         func(Session, bool) How
	expires       func(Session, time.Duration, time.Duration) bool
	checkpoints   func(Session, time.Duration) bool
	checkpointing func(Session) Session
}

type applyRules struct {
	accepts      func(fsm.Claim, fsm.ClaimRequest) bool
	stamp        func(fsm.Claim, fsm.Token) bool
	checkpointed func(l fsm.Life, heard, minted fsm.Token, silence, ttl time.Duration) (fsm.Life, bool)
	claimed      func(l fsm.Life, last fsm.Token, waited, ttl time.Duration) fsm.Life
}

// steps selects what a mutant reorders or omits where no single function implements the rule.
type steps struct {
	leaseFromDone     bool // a lease is measured from the end of its confirmation
	sessionFromDone   bool // a renewal is measured from its reply
	openFromLast      bool // a session is measured from the last request to open it
	endAfterRelease   bool // the lease stays valid while the release is proposed
	endAfterClaim     bool // the local token stays valid while a new one is claimed
	oneAttempt        bool // attempts are not distinguished
	answerEarly       bool // a logged renewal is answered before it is applied
	spareUnknown      bool // an expiry with an unknown outcome is forgotten
	silentFromOlder   bool // a claim adds silence since a claim older than the last one
	releaseRenewing   bool // a release records silence while a renewal is in flight
	forwardEarly      bool // dragonboat forwards in a new term before publishing the term
	entriesUnheard    bool // only heartbeats count as contact with a leader
	heartbeatsUnheard bool // only entries count as contact with a leader
	restartForgets    bool // a restarted voter reports that it has never heard from a leader
	reportAtPreVote   bool // a voter reports its silence before it has left the old term

	callsUnheard      bool // a roll call is no contact with a leader
	contactAfterCheck bool // a voter reads its position before it records the contact
	callerUnchecked   bool // an owner calls the roll without reading its own position
	callFromAnswer    bool // a lease is measured from the answer to a roll call
	voteEarly         bool // dragonboat sends a vote before publishing its term
}

func shipped() rules {
	return rules{
		claim:    claimRules{Confirmed, PlanClaim, WaitFrom, LastHeard, MayClaim, Owns, AfterNotice},
		lease:    leaseRules{Good, Extend, Extends, Leads},
		rollCall: rollCallRules{Present, PresentBusy, QuorumSince},
		resize:   resizeRules{ResizeLease, Asked, LoggedTTL, Granted, fsm.Life.Resized},
		session:  sessionRules{Adopted, Renew, Expires, Checkpoints, Checkpointing},
		apply:    applyRules{fsm.Claim.Accepts, fsm.Claim.AcceptsStamp, fsm.Life.Checkpointed, fsm.Life.Claimed},
	}
}

// applied is the outcome of an entry.
type applied struct {
	accepted bool
	expired  bool
	breach   string
}

// apply is the model's state machine. It runs the apply-time rules over a write counter and one
// session.
func (m *model) apply(sm *machine, e entry) (a applied) {
	ttl := sm.ttl
	switch e.kind {
	case noop:
		return a
	case claimEntry:
		next := fsm.ClaimRequest{Node: names[e.node], Incarnation: uint64(e.incarnation), Term: uint64(e.term), Lease: unit(e.length),
			Replaces: fsm.Token(e.replaces), Keep: e.keep, Waited: time.Duration(e.span)}
		last := sm.claim
		if !m.rules.apply.accepts(last, next) {
			return a
		}
		minted := last.Token
		if !e.keep {
			sm.minted++
			minted = sm.minted
			sm.life = m.rules.apply.claimed(sm.life, last.Token, next.Waited, ttl)
		}
		sm.claim = last.After(next, minted)
		return applied{accepted: true}
	}
	if !m.rules.apply.stamp(sm.claim, fsm.Token(e.stamp)) {
		return a
	}
	if !sm.claim.AcceptsStamp(fsm.Token(e.stamp)) {
		return applied{breach: "(b) an entry with a stale stamp changed the state"}
	}
	a.accepted = true
	if e.kind == writeEntry {
		sm.version++
		return a
	}
	if e.kind == releaseEntry {
		sm.claim.Released = true
	}
	m.applySession(sm, e, &a)
	return a
}

func (m *model) applySession(sm *machine, e entry, a *applied) {
	ttl := sm.ttl
	switch {
	case e.kind == openEntry && sm.session == noSession:
		sm.minted++
		sm.session, sm.life = liveSession, fsm.Life{}.Renewed(sm.minted)
	case sm.session != liveSession:
	case e.kind == renewEntry:
		sm.minted++
		sm.ttl = m.rules.resize.applied(sm.life, fsm.Token(e.about), ttl, unit(e.length))
		sm.life = sm.life.Renewed(sm.minted)
	case e.kind == checkpointEntry, e.kind == releaseEntry:
		sm.minted++
		sm.life, _ = m.rules.apply.checkpointed(sm.life, fsm.Token(e.about), sm.minted, time.Duration(e.span), ttl)
	case e.kind == expireEntry:
		sm.session, a.expired = endedSession, true
	}
}
