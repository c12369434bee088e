//go:build integration

package owner

// The model_*_test.go files are an executable specification of shard ownership. They model an
// abstract Raft group of three nodes with real logs, forwarding, stale views and slow application,
// the owner's loops around that group, and one session with its holder. The faults are lost
// messages, lost replies, elections at any time, restarts, pauses (a node takes no step) and clock
// drift.
//
// A search takes the steps in every order, or in many random orders, and checks the guarantees
// after each step. Every decision is made by the real rules of this package and of fsm. A mutant
// replaces one of those rules.
//
// Time is discrete: a tick is 100 units on every clock. A drift event makes one clock gain or lose
// driftUnits within one tick, which is one percent of a lease of two ticks. No clock then drifts
// for calmTicks. This is coarse, so the exact margin of Stretch is checked with clocks that run at
// their own rates throughout (bounds.step).

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

const (
	members    = 3
	maxLog     = 12
	tickUnits  = 100
	driftUnits = 2
	calmTicks  = 5
	longAgo    = -1 << 20
)

// unit converts a model instant to the duration type that the rules use.
func unit(t int32) time.Duration { return time.Duration(t) }

var names = [members]string{"a", "b", "c"}

// voters is the group's membership. A replica's ID is its node's index + 1.
var voters = map[uint64]string{1: names[0], 2: names[1], 3: names[2]}

type kind uint8

const (
	noop kind = 1 + iota
	claimEntry
	releaseEntry
	writeEntry
	openEntry
	renewEntry
	checkpointEntry
	expireEntry
)

var kindNames = [...]string{"", "noop", "claim", "release", "write", "open", "renew", "checkpoint", "expire"}

// An entry is in a log, in the network, or waiting to be sent. raftTerm is the term in which it was
// appended, which the state machine does not see. The zero value means no entry.
type entry struct {
	kind                       kind
	raftTerm                   uint8
	node, incarnation, attempt uint8
	// term and replaces belong to a claim, and stamp to any other entry. about is the Life.Heard
	// that a checkpoint refers to.
	term, replaces, stamp, about uint8
	keep                         bool
	span                         int16 // time waited, or silence
	length                       int32 // the lease of a claim, or the TTL of a renewal
}

// A machine is the replicated state.
type machine struct {
	claim   fsm.Claim
	minted  fsm.Token
	version uint8
	session uint8 // one of the constants below
	life    fsm.Life
	ttl     time.Duration
}

const (
	noSession uint8 = iota
	liveSession
	endedSession
)

// replica is a node's Raft state.
type replica struct {
	term, leader       uint8 // leader: index + 1, 0 if unknown
	leads              bool
	pubLeader, pubTerm uint8 // what GetLeaderID returns
	length, commit, at uint8 // at is the applied index
	log                [maxLog]entry
	// heard is when a leader's message last arrived, or when the process started.
	heard int32
	// voter is the replica that elected this leader (index + 1, 0 if none), and voterHeard is what
	// its vote reported, on this node's clock.
	voter      uint8
	voterHeard int32
}

// A read is the one linearizable read that a node has in flight.
type read struct {
	phase    uint8 // readIdle …
	forClaim bool
	term     uint8 // the published term when the read was requested
	index    uint8
	t0       int32
}

const (
	readIdle uint8 = iota
	readQueued
	readRegistered // at this node, as leader
	readForwarded
	readAcked
)

// A slot is a proposal in flight.
type slot struct {
	phase    uint8 // proposalFree …
	e        entry
	term     uint8 // of the ownership or claim at the time of the proposal
	t0       int32
	accepted bool
	token    uint8 // the current token after the entry was applied
	version  uint8
}

const (
	proposalFree uint8 = iota
	proposalQueued
	proposalAway
	proposalApplied // the proposer has not seen the outcome yet
)

// claiming is a node's attempt to become the owner.
type claiming struct {
	phase uint8 // claimIdle …
	term  uint8
	t0    int32 // the start of the confirmation, and then the instant from which the wait counts
	since int32 // when this node applied the claim that is being replaced
	other bool  // the claim asks for bounds.otherLease
	plan  Plan
	slot  slot
}

const (
	claimIdle uint8 = iota
	claimConfirming
	claimWaiting
	claimProposed
)

// owning is what a node believes about its ownership.
type owning struct {
	token, term       uint8
	word              int64 // of the lease
	length, confirmed int32 // see ResizeLease
	known             bool  // the session is in memory
	doubt             bool  // the outcome of an expiry is unknown
	session           Session
}

// A member is one process.
type member struct {
	now         int32
	incarnation uint8
	raft        replica
	machine     machine
	claimedAt   int32 // when the node applied the last claim, on its own clock
	read        read
	call        rollCall
	claim       claiming
	own         owning
	batch       slot
	queue       [2]entry // operations that wait to be proposed, in any order
}

// A message travels between the session holder and an owner.
type message struct {
	phase, at, token uint8 // token is that of the owner that holds the message
	other            bool  // the renewal asks for bounds.otherTTL
	sent             int32
}

const (
	noMessage uint8 = iota
	renewalSent
	renewalHeld  // held until the renewal is applied
	renewalKnown // applied, but not yet in the owner's memory
	renewalAnswered
	openSent
	openHeld
	openAnswered
)

// holder is the process that holds the session.
type holder struct {
	now   int32
	first int32 // when the holder first requested the session
	asked bool
	has   bool
	word  int64
}

// state is the whole state of the model. It is comparable and can be copied freely.
type state struct {
	nodes                              [members]member
	holder                             holder
	messages                           [2]message
	network                            [2]entry // forwarded proposals
	maxTerm                            uint8
	calm                               uint8 // ticks until a clock may drift again
	seen                               uint8 // the largest version that was acknowledged or read
	believed                           uint8 // the largest token that any node believed it owned
	expired                            bool  // some node has applied the end of the session
	writes, releases, restarts, drifts uint8
	resizes                            uint8

	notices [2]fsm.Token // all that were ever sent
}

// bounds holds the limits and the initial state of a search.
type bounds struct {
	lease                      [members]int32
	ttl                        int32
	otherLease, otherTTL       int32 // zero if the lease or the TTL never changes
	terms, length              uint8
	writes, releases, restarts uint8
	drifts, forwards, messages uint8
	// step is how far each clock advances in a tick, with the holder's clock last. Zero means
	// tickUnits, subject to drift.
	step      [members + 1]int32
	old       [members]bool // the node runs release 0.1.0, whose votes report no silence
	sessions  bool
	notices   bool
	rollCalls bool
	busyCalls bool         // the roll calls are those of a busy shard
	eager     bool         // see settle
	script    []action     // the first steps of every path
	prepare   func(*state) // modifies the initial state
}

// start returns a group whose first node owns the shard with token 1 in term 1. If sessions are
// enabled, there is one hot session.
func (m *model) start() state {
	s := state{maxTerm: 1, believed: 1}
	for i := range s.nodes {
		n := &s.nodes[i]
		n.incarnation = 1
		n.raft = replica{term: 1, leader: 1, pubLeader: 1, pubTerm: 1, length: 2, commit: 2, at: 2}
		n.raft.log[0] = entry{kind: noop, raftTerm: 1}
		n.raft.log[1] = entry{kind: claimEntry, raftTerm: 1, term: 1, incarnation: 1}
		n.machine = machine{minted: 2, ttl: unit(m.ttl), claim: fsm.Claim{Token: 1, Node: names[0], Incarnation: 1, Term: 1, Lease: unit(m.lease[0])}}
		if m.sessions {
			n.machine.session = liveSession
			n.machine.life = fsm.Life{Heard: 2}
		}
	}
	n := &s.nodes[0]
	n.raft.leads = true
	n.own = owning{token: 1, term: 1, word: int64(m.lease[0]), length: m.lease[0]}
	if m.sessions {
		n.own.known = true
		n.own.session = Session{TTL: unit(m.ttl), Hot: true}
		s.holder = holder{has: true, asked: true, word: int64(m.ttl)}
	}
	if m.prepare != nil {
		m.prepare(&s)
	}
	for _, a := range m.script {
		m.do(&s, a)
	}
	return s
}

// view returns what the node's Raft currently publishes.
func (s *state) view(i int) View {
	r := &s.nodes[i].raft
	return View{Self: int(r.pubLeader) == i+1, Term: uint64(r.pubTerm)}
}

func (m *model) me(s *state, i int) ID {
	return ID{Node: names[i], Incarnation: uint64(s.nodes[i].incarnation)}
}

// good reports whether node i considers its lease valid.
func (m *model) good(s *state, i int) bool {
	n := &s.nodes[i]
	return n.own.token != 0 && m.rules.lease.good(n.own.word, unit(n.now))
}

// end permanently ends node i's ownership. The node abandons its proposals in flight.
func (s *state) end(i int) {
	n := &s.nodes[i]
	n.own.word = ended
	n.batch, n.queue = slot{}, [2]entry{}
	n.own.known, n.own.session, n.own.doubt = false, Session{}, false
	s.release(i)
}

// release drops the messages that node i holds, without answering them.
func (s *state) release(i int) {
	for k := range s.messages {
		x := &s.messages[k]
		if (x.phase == renewalHeld || x.phase == openHeld) && int(x.at) == i {
			*x = message{}
		}
	}
}
