//go:build integration

package owner

import (
	"math/bits"
	"slices"
	"testing"
	"time"
)

// Sleep itself needs no step, because the model's Raft has no timers: a replica may do nothing for
// any time. An owner may call the roll at any time.

type rollCallRules struct {
	present func(called, own Position) bool
	busy    func(called, own Position, priorChange uint64) bool
	quorum  func([]time.Duration) time.Duration
}

// A rollCall is the one call that an owner has in flight. A new call replaces it, which models loss.
// Among three voters one answer suffices, so a late answer to an older call has the same effect as if
// the newer call had not been made.
type rollCall struct {
	token uint8 // of the ownership; 0 if there is no call
	at    Position
	t0    int32
	phase [members]uint8 // of each voter
}

const (
	callSent     uint8 = iota
	callHalfDone       // the voter has taken the first of its two steps
	callAnswered
	callRefused
)

func (r *replica) position() Position {
	return Position{Leader: uint64(r.pubLeader), Term: uint64(r.pubTerm), Last: uint64(r.length), Committed: uint64(r.commit)}
}

// calledPosition returns the position that node i had when its shard became idle.
func (s *state) calledPosition(i int) Position {
	n := &s.nodes[i]
	at := n.raft.position()
	at.Leader, at.Term = uint64(i+1), uint64(n.own.term)
	return at
}

func (m *model) present(rules rollCallRules, called Position, r *replica) bool {
	if m.busyCalls {
		return rules.busy(called.AsBusy(), r.position(), 0) // The model's membership is fixed.
	}
	return rules.present(called, r.position())
}

func (m *model) rollCallMoves(s *state, i int, add func(action)) {
	n := &s.nodes[i]
	if m.good(s, i) && (m.rules.broken.callerUnchecked || m.present(rollCallRules{present: Present, busy: PresentBusy}, s.calledPosition(i), &n.raft)) {
		add(act(callStart, i))
	}
	if n.call.token == 0 {
		return
	}
	for j, phase := range n.call.phase {
		if phase < callAnswered {
			add(act(callStep, i, j))
		}
	}
	if m.calledSince(n) != Unanswered {
		add(act(callDone, i))
	}
}

func (m *model) calledSince(n *member) time.Duration {
	present := []time.Duration{Unanswered, Unanswered, Unanswered}
	for j, phase := range n.call.phase {
		if phase == callAnswered {
			present[j] = unit(n.call.t0)
		}
	}
	return m.rules.rollCall.quorum(present)
}

func (m *model) doRollCall(s *state, mv move, i, j int) {
	n := &s.nodes[i]
	switch mv {
	case callStart:
		n.call = rollCall{token: n.own.token, at: s.calledPosition(i), t0: n.now}
		n.call.phase[i] = callAnswered
	case callStep:
		m.answerCall(&n.call, &s.nodes[j], j)
	case callDone:
		t0 := int32(m.calledSince(n))
		if m.rules.broken.callFromAnswer {
			t0 = n.now
		}
		if n.call.token == n.own.token && m.rules.lease.extends(uint64(n.own.term), n.call.at.Term) {
			m.extend(s, i, t0)
		}
		n.call = rollCall{}
	}
}

// answerCall takes a voter's next step. The voter records the contact, and then reads its position.
// It may vote in between.
func (m *model) answerCall(c *rollCall, voter *member, j int) {
	records := (c.phase[j] == callSent) != m.rules.broken.contactAfterCheck
	c.phase[j]++
	switch {
	case records && !m.rules.broken.callsUnheard:
		voter.raft.heard = voter.now
	case !records && !m.present(m.rules.rollCall, c.at, &voter.raft):
		c.phase[j] = callRefused
	}
}

// asleep starts after the owner has kept its lease for a while by roll calls, which only the third
// node has received.
func asleep(b *bounds) {
	call := []action{act(tick, even), act(callStart, 0), act(callStep, 0, 2), act(callStep, 0, 2), act(callDone, 0)}
	b.rollCalls, b.script = true, slices.Concat(call, call, call[:1])
}

// busyCalls is asleep with the roll calls of a busy shard.
func busyCalls(b *bounds) { asleep(b); b.busyCalls = true }

func rollCallMutants() []mutant {
	idle := func(b *bounds) { two(b); asleep(b) }
	return []mutant{
		{"LiveNodeIsPresent", "(a)", func(r *rules) { r.rollCall.present = func(_, _ Position) bool { return true } }, idle, 200000, 40},
		{"PresentInAnyTerm", "(a)", func(r *rules) {
			r.rollCall.present = func(called, own Position) bool {
				own.Leader, own.Term = called.Leader, called.Term
				return Present(called, own)
			}
		}, idle, 200000, 40},
		{"BusyInAnyTerm", "(a)", func(r *rules) {
			r.rollCall.busy = func(called, _ Position, change uint64) bool { return PresentBusy(called, called, change) }
		}, func(b *bounds) { two(b); busyCalls(b) }, 200000, 40},
		{"RollCallIsNoContact", "(a)", func(r *rules) { r.broken.callsUnheard = true }, idle, 200000, 40},
		{"ContactRecordedAfterCheck", "(a)", func(r *rules) { r.broken.contactAfterCheck = true }, func(b *bounds) {
			idle(b)
			patient(b)
			b.script = append(b.script, act(tick, even), act(callStart, 0), act(callStep, 0, 2))
		}, 200000, 40},
		{"OwnerIsAlwaysPresent", "(a)", func(r *rules) { r.broken.callerUnchecked = true }, func(b *bounds) { idle(b); patient(b) }, 200000, 50},
		{"RollCallWithoutQuorum", "(a)", func(r *rules) { r.rollCall.quorum = slices.Max }, idle, 200000, 40},
		{"RollCallCountsFromAnswer", "(a)", func(r *rules) { r.broken.callFromAnswer = true }, func(b *bounds) { idle(b); patient(b) }, 200000, 40},
		{"VoteSentBeforePublished", "(a)", func(r *rules) { r.broken.voteEarly = true }, idle, 200000, 40},
	}
}

// Roll calls alone keep a lease beyond its first deadline.
func TestModel_RollCallsKeepTheLease(t *testing.T) {
	m := &model{bounds: fixed(), rules: shipped()}
	asleep(&m.bounds)
	if s := m.start(); !m.good(&s, 0) || s.nodes[0].now <= m.lease[0] {
		t.Errorf("want a valid lease after its first deadline, got\n%s", &s)
	}
}

// An owner counts the voters that it read when the shard became idle. In no group of up to five
// nodes does a roll call succeed after an election, however the membership has changed since.
func TestRollCall_EveryMembership(t *testing.T) {
	if group, voted, found := lateQuorum(shipped().rollCall); found {
		t.Errorf("voters %05b: a roll call succeeds after %05b have elected another leader", group, voted)
	}
	for name, mutant := range map[string]rollCallRules{
		"PresentWithAnyLog": {func(called, own Position) bool { return own.Term == called.Term }, PresentBusy, QuorumSince},
		"OneAnswerIsEnough": {Present, PresentBusy, func(present []time.Duration) time.Duration {
			return slices.Sorted(slices.Values(present))[max(len(present)-2, 0)]
		}},
	} {
		if _, _, found := lateQuorum(mutant); !found {
			t.Errorf("mutant %s broke nothing", name)
		}
	}
}

// majority reports whether set has more than half of group. Both are bit masks.
func majority(set, group uint64) bool { return 2*bits.OnesCount64(set&group) > bits.OnesCount64(group) }

// lateQuorum searches for a roll call that succeeds after an election. Sets of nodes are bit masks.
// Once a majority has stored a change, any set of nodes may have become the electorate.
func lateQuorum(r rollCallRules) (group, voted uint64, found bool) {
	const nodes = 5
	called := Position{Leader: 1, Term: 1}
	for group = 1; group < 1<<nodes; group++ {
		for stored := range uint64(1 << nodes) {
			for voted = 1; voted < 1<<nodes; voted++ {
				var present []time.Duration
				for i := range nodes {
					switch own := (Position{Leader: 1, Term: 1 + voted>>i&1, Last: stored >> i & 1}); {
					case group>>i&1 == 0:
					case r.present(called, own):
						present = append(present, 0)
					default:
						present = append(present, Unanswered)
					}
				}
				if (majority(voted, group) || majority(stored, group)) && r.quorum(present) != Unanswered {
					return group, voted, true
				}
			}
		}
	}
	return 0, 0, false
}

// Voters may have answered different calls. The lease counts from the oldest call that it needs.
func TestQuorumSince(t *testing.T) {
	for want, present := range map[time.Duration][]time.Duration{
		Unanswered: {9, 9, Unanswered, Unanswered},
		9:          {9},
		7:          {9, 3, 7},
		5:          {9, Unanswered, 5, 8, 2},
		3:          {9, 3},
	} {
		if got := QuorumSince(present); got != want {
			t.Errorf("QuorumSince(%d): got %d, want %d", present, got, want)
		}
	}
}
