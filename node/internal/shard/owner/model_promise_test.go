//go:build integration

package owner

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// This model has one session, whose holder renews at the voters and at the owner. Messages are delayed,
// lost and repeated, voters restart and lag, and the owner, the membership and the TTL change. Any node may ask
// for silence or recall the session at any time.
// Some sessions begin in format 4, where the owner renews them in memory until the format rises.
// The main model covers the owner's own grants, which here are one deadline.

const (
	promiseNodes = 5
	promiseTick  = 9900 * time.Nanosecond // on the holder's clock, which is the slowest
)

type promiseRules struct {
	promise   func(until, now, ttl time.Duration) time.Duration
	left      func(until, since, logged, now time.Duration) time.Duration
	since     func(change uint64, s Sighting, now time.Duration) time.Duration
	mayAnswer func(committed, priorChange uint64) bool
	silent    func(answers []Answer, asked time.Duration) bool
	extend    func(w int64, now, until time.Duration) int64

	startIsNoContact, changeIsNoContact, mixesMemberships, minority                       bool
	unloggedTTL, shrinksEarly, shrinksLate, trustsOldRise                                 bool
	fromReply, grantEndsLater, successorMissesGrants, forgetsGrantsInMemory               bool
	ignoresRecall, forgetsRecall, laggardConfirms, recallDropsPromises, recallIsOvertaken bool
	strangerCounts, readerIgnoresLogs, refuserIsReader                                    bool
}

func shippedPromises() promiseRules {
	return promiseRules{promise: Promise, left: PromiseLeft, since: MembersSince, mayAnswer: MayAnswer, silent: Silent, extend: Extend}
}

type promiseVoter struct {
	until, since time.Duration
	logged, read uint64 // the last membership in its log, and the one that it has read
	applied      fsm.Token
	appliedAt    time.Duration
	sighting     Sighting
}

type promiseKeeper uint8

const (
	byVoters promiseKeeper = iota
	inRecall
	byOwner
)

// An ownerRequest is a renewal at the owner, with its answer once answered is set.
type ownerRequest struct {
	sent, ttl, logged time.Duration
	heard, answered   fsm.Token
	inMemory          bool // granted without a log event
}

// A promiseRound is a renewal or a question about silence.
type promiseRound struct {
	began, ttl time.Duration
	inFlight   []Answer // End is the time left
	answers    []Answer
	promisers  []Promiser
	heard      fsm.Token // the last event in the log when the round began
}

type promiseModel struct {
	promiseRules
	rng                         *rand.Rand
	now                         time.Duration // on the holder's clock
	trust                       int64
	granted                     time.Duration // the end of the owner's grants
	logged                      time.Duration
	keepers                     []promiseKeeper // after each event in the log
	holder                      HolderTTL
	requests                    [2]ownerRequest
	memberships                 []uint // sets of voters, of which the last may be uncommitted
	committed                   uint64
	changes                     uint64 // the limit on membership changes
	voters                      [promiseNodes]promiseVoter
	renewals                    [2]promiseRound
	question                    promiseRound
	expired                     bool
	format4                     bool
	unreached, unasked, lagging uint // the nodes that get no renewal, no question and no new membership
	older                       uint // the nodes of release 0.5.0
}

// fast returns the time on the clocks of the voters and the owner.
func (m *promiseModel) fast() time.Duration { return m.now * 100 / 99 }

func (m *promiseModel) anyTTL() time.Duration { return promiseTick * time.Duration(2+3*m.rng.IntN(2)) }

// tick rarely lets the holder's trust end, because little can go wrong after that.
func (m *promiseModel) tick() {
	next := m.now + promiseTick - time.Duration(99*m.rng.IntN(2))
	if Good(m.trust, next) || !Good(m.trust, m.now) || m.rng.IntN(64) == 0 {
		m.now = next
	}
}

func (m *promiseModel) heard() fsm.Token { return fsm.Token(len(m.keepers) - 1) }

func (m *promiseModel) askOwner() {
	q := ownerRequest{sent: m.now, ttl: m.anyTTL()}
	q.heard = m.holder.AskOwner(q.ttl, m.now)
	if m.shrinksEarly {
		q.heard = m.holder.heard
	}
	m.requests[m.rng.IntN(2)] = q
}

func (m *promiseModel) grant() {
	q := &m.requests[m.rng.IntN(2)]
	if m.expired || q.ttl == 0 {
		return
	}
	if m.format4 {
		m.granted, q.inMemory = max(m.granted, m.fast()+Stretch(q.ttl)), true
		m.format4 = m.rng.IntN(3) > 0
		return
	}
	if m.shrinksLate && q.heard != 0 {
		q.heard = m.heard()
	}
	promised := m.keepers[m.heard()] != byOwner || m.forgetsGrantsInMemory
	m.logged = PromisedTTL(fsm.Session{TTL: m.logged, Heard: m.heard(), Promised: promised}, q.heard, q.ttl)
	m.granted, m.keepers = m.fast()+Stretch(m.logged), append(m.keepers, byVoters)
	q.logged, q.answered = m.logged, m.heard()
}

func (m *promiseModel) receiveGrant() {
	q := m.requests[m.rng.IntN(2)]
	if q.inMemory || q.answered != 0 {
		m.trust = Extend(m.trust, m.now, LeaseUntil(q.sent, q.ttl))
	}
	if q.answered == 0 {
		return
	}
	if m.trustsOldRise {
		q.sent = m.now + 1
	}
	m.holder.Logged(q.sent, q.ttl, q.logged, q.answered)
}

// recall takes the step that suits the log as it was when the owner asked.
func (m *promiseModel) recall() {
	q := &m.question
	if q.heard != m.heard() && !m.recallIsOvertaken {
		return
	}
	m.receive(q)
	switch end, answered := MajorityEnd(q.answers); {
	case m.keepers[q.heard] == byVoters:
		m.keepers = append(m.keepers, inRecall)
	case answered:
		if !m.recallDropsPromises {
			s := Session{TTL: m.logged, Renewed: m.granted - Stretch(m.logged)}
			m.granted = SessionDeadline(Recalled(s, q.began, end, m.fast()))
		}
		m.keepers = append(m.keepers, byOwner)
		m.changes = m.committed + 2 // Most walks have used up their changes before a recall ends.
	}
}

func (m *promiseModel) apply() {
	if i := m.rng.IntN(promiseNodes); m.lagging&(1<<i) == 0 {
		m.applyUpTo(&m.voters[i], min(m.voters[i].applied+1, m.heard()))
	}
}

func (m *promiseModel) applyUpTo(v *promiseVoter, event fsm.Token) {
	if event > v.applied && !m.successorMissesGrants {
		v.appliedAt = m.fast()
	}
	v.applied = event
}

// succeed replaces the owner. The successor counts earlier grants from when its replica had applied them.
// The main model covers the successor of an owner that renews the session itself.
func (m *promiseModel) succeed() {
	if m.keepers[m.heard()] == byOwner {
		return
	}
	v := &m.voters[m.rng.IntN(promiseNodes)]
	m.applyUpTo(v, m.heard())
	m.granted = SessionDeadline(Adopted(m.logged, m.fast()-v.appliedAt, m.fast()))
	m.question = promiseRound{}
}

func (m *promiseModel) renew() {
	ttl := m.anyTTL()
	if !m.unloggedTTL {
		ttl = m.holder.AskVoters(ttl, m.now)
	}
	m.renewals[m.rng.IntN(2)] = promiseRound{began: m.now, ttl: ttl}
}

// promiser returns what a replica says about itself in an answer.
func (m *promiseModel) promiser(i int) Promiser {
	v := m.voters[i]
	set, prior := m.memberships[v.read], max(v.logged, 1)-1
	p := Promiser{Voter: Voter{Replica: uint64(i)}, PriorChange: prior}
	if m.readerIgnoresLogs {
		p.PriorChange = 0
	}
	if set&(1<<i) == 0 || !m.mayAnswer(v.read, prior) {
		return p
	}
	p.Change, p.Voters, p.Committed = v.read, bits.OnesCount(set), v.read
	for k := range uint64(promiseNodes) {
		if set&(1<<k) != 0 || m.strangerCounts {
			p.Members = append(p.Members, k)
		}
	}
	if m.mixesMemberships {
		p.Change = 0
	}
	if m.minority {
		p.Voters--
	}
	return p
}

func (m *promiseModel) answer(r *promiseRound, i int) {
	v, voter := m.voters[i], m.promiser(i).Voter
	if r.ttl != 0 && voter.Voters > 0 {
		r.inFlight = append(r.inFlight, Answer{voter, m.left(v.until, v.since, r.ttl, m.fast())})
	}
}

func (m *promiseModel) receive(r *promiseRound) {
	for _, a := range r.inFlight {
		r.answers = append(r.answers, Answer{a.Voter, PromiseEnd(m.fast(), a.End)})
	}
	r.inFlight = nil
}

func (m *promiseModel) deliverRenewal() {
	r, i := &m.renewals[m.rng.IntN(2)], m.rng.IntN(promiseNodes)
	refuses := m.keepers[m.voters[i].applied] != byVoters && !m.ignoresRecall
	if r.ttl == 0 || m.unreached&(1<<i) != 0 {
		return
	}
	p := m.promiser(i)
	if m.older&(1<<i) != 0 {
		p.Members, p.PriorChange = nil, math.MaxUint64
	}
	switch {
	case !refuses:
		m.voters[i].until = m.promise(m.voters[i].until, m.fast(), r.ttl)
		r.promisers = append(r.promisers, p)
	case m.refuserIsReader:
		// The refuser has a vote only under its own list, where two more voters offset it.
		p.Replica, p.Change = promiseNodes, math.MaxUint64
		p.Voters += 2 * min(p.Voters, 1)
		r.promisers = append(r.promisers, p)
	}
}

// moveCut lets renewals reach all but one of the first three nodes.
func (m *promiseModel) moveCut() { m.unreached = 1 << m.rng.IntN(3) }

func (m *promiseModel) countPromises() {
	r := &m.renewals[m.rng.IntN(2)]
	if Kept(r.promisers) {
		if m.fromReply {
			r.began = m.now
		}
		m.trust = m.extend(m.trust, m.now, LeaseUntil(r.began, r.ttl))
		r.promisers = nil
	}
}

func (m *promiseModel) ask() {
	m.question = promiseRound{began: m.fast(), ttl: m.logged, heard: m.heard()}
}

func (m *promiseModel) deliverQuestion() {
	i, heard := m.rng.IntN(promiseNodes), m.question.heard
	counts := m.keepers[heard] == byVoters || m.voters[i].applied >= heard || m.laggardConfirms
	if counts && m.unasked&(1<<i) == 0 {
		m.answer(&m.question, i)
	}
}

func (m *promiseModel) decide() {
	if m.keepers[m.heard()] == byOwner && m.granted <= m.fast() {
		m.expired = true
	}
	m.receive(&m.question)
	at := m.question.began
	if m.grantEndsLater {
		at = m.fast()
	}
	m.expired = m.expired || m.granted <= at && m.silent(m.question.answers, m.question.began)
}

func (m *promiseModel) restart() {
	v := &m.voters[m.rng.IntN(promiseNodes)]
	v.until, v.sighting = 0, Sighting{}
	v.applied, v.appliedAt = m.heard(), m.fast() // It answers only after a read from a quorum.
	if m.forgetsRecall {
		v.applied = 0
	}
	if !m.startIsNoContact {
		v.since = m.fast()
	}
}

// replicate proposes a membership change, or passes it to a replica and commits it if possible.
func (m *promiseModel) replicate() {
	i, set, last := m.rng.IntN(promiseNodes), m.memberships[m.committed], uint64(len(m.memberships)-1)
	if last == m.committed {
		if set != 1<<i && last < m.changes {
			m.memberships = append(m.memberships, set^1<<i)
		}
		return
	}
	m.voters[i].logged = last
	count := 0
	for k, v := range m.voters {
		if set&(1<<k) != 0 && v.logged == last {
			count++
		}
	}
	if 2*count > bits.OnesCount(set) {
		m.committed = last
	}
}

func (m *promiseModel) sight() {
	m.voters[m.rng.IntN(promiseNodes)].sighting = Sighting{m.committed, m.fast()}
}

func (m *promiseModel) readMembers() {
	i := m.rng.IntN(promiseNodes)
	if m.lagging&(1<<i) != 0 {
		return
	}
	v := &m.voters[i]
	if v.read != m.committed && !m.changeIsNoContact {
		v.since = m.since(m.committed, v.sighting, m.fast())
	}
	v.read, v.logged = m.committed, max(v.logged, m.committed)
	m.applyUpTo(v, m.heard())
}

// unsafe reports whether the holder trusts an expired session, or a session that can expire too early if
// only time passes and voters restart.
func (m *promiseModel) unsafe() bool {
	switch {
	case m.expired:
		return Good(m.trust, m.now)
	case m.keepers[m.heard()] == byOwner:
		return Good(m.trust, max(m.now, m.granted-m.granted/100))
	default:
		return Good(m.trust, m.now+m.logged)
	}
}

// walkPromises reports whether the session expired in one walk, and whether that was unsafe.
func walkPromises(rules promiseRules, seed uint64) (expired, trusted bool) {
	ttl := 2 * promiseTick
	if seed%7 < 2 {
		ttl = 5 * promiseTick
	}
	m := &promiseModel{
		promiseRules: rules, rng: rand.New(rand.NewPCG(5, seed)), memberships: []uint{1<<(1+seed%4) - 1},
		trust: int64(ttl), granted: Stretch(ttl), logged: ttl, holder: OpenedFor(1, ttl, 0), keepers: make([]promiseKeeper, 2),
	}
	if seed%7 == 0 {
		m.format4, m.keepers = true, []promiseKeeper{byOwner, byOwner}
	}
	if seed%13 == 0 {
		m.older = m.rng.UintN(1 << promiseNodes)
	}
	m.changes = 1 + m.rng.Uint64N(4)
	if m.rng.IntN(2) == 0 {
		m.unreached, m.lagging = m.rng.UintN(1<<promiseNodes), m.rng.UintN(8)
		m.unasked = ^m.unreached
	}
	// Random sets rarely leave a single reader.
	switch seed % 16 {
	case 12: // One voter has read all changes, and every new voter lags.
		m.unreached, m.unasked, m.lagging = 0, 0, 0b11110
	case 6: // Of three voters, the holder reaches one that lags and one that does not.
		m.unreached, m.unasked, m.lagging = 0b11100, 0b00011, 0b00001
	}
	var steps []func()
	add := func(weights []int, kinds ...func()) {
		for _, step := range kinds {
			for range weights[m.rng.IntN(len(weights))] {
				steps = append(steps, step)
			}
		}
	}
	add([]int{1, 3}, m.renew, m.ask)
	add([]int{4, 16}, m.tick, m.deliverRenewal, m.countPromises, m.deliverQuestion, m.decide)
	add([]int{0, 1}, m.restart, m.sight, m.succeed)
	if m.rng.IntN(2) == 0 {
		add([]int{1, 2}, m.askOwner, m.grant, m.receiveGrant)
	}
	if m.rng.IntN(3) == 0 {
		add([]int{1, 8}, m.recall, m.apply)
	}
	add([]int{0, 3, 12}, m.replicate, m.readMembers)
	// Three voters fall silent in turn while one question is open, although a majority always promises.
	if seed%32 == 10 {
		m.unreached, m.unasked, steps = 0b001, 0, nil
		add([]int{1}, m.ask, m.moveCut)
		add([]int{8, 16}, m.renew, m.tick, m.deliverQuestion, m.decide)
		add([]int{48}, m.deliverRenewal, m.countPromises)
	}
	for range 1000 {
		steps[m.rng.IntN(len(steps))]()
		if m.unsafe() {
			return true, true
		}
	}
	return m.expired, false
}

// No session expires while its holder trusts the voters' promises.
func TestModel_Promises(t *testing.T) {
	t.Parallel()
	walks, expiries := uint64(10_000), uint64(0)
	switch {
	case nightly():
		walks = 1_000_000
	case underRace:
		walks = 1000
	}
	for seed := range walks {
		expired, trusted := walkPromises(shippedPromises(), seed)
		if trusted {
			t.Fatalf("seed %d: the session can expire while its holder trusts it", seed)
		}
		if expired {
			expiries++
		}
	}
	if expiries < walks/20 {
		t.Errorf("got %d expiries in %d walks, want one in 20", expiries, walks)
	}
}

// Each rule of the promises is needed.
func TestModel_PromiseMutants(t *testing.T) {
	for name, mutate := range map[string]func(*promiseRules){
		"StartIsNoContact":      func(r *promiseRules) { r.startIsNoContact = true },
		"ChangeIsNoContact":     func(r *promiseRules) { r.changeIsNoContact = true },
		"MixesMemberships":      func(r *promiseRules) { r.mixesMemberships = true },
		"HalfIsEnough":          func(r *promiseRules) { r.minority = true },
		"StrangerCounts":        func(r *promiseRules) { r.strangerCounts = true },
		"ReaderIgnoresLogs":     func(r *promiseRules) { r.readerIgnoresLogs = true },
		"RefuserIsReader":       func(r *promiseRules) { r.refuserIsReader = true },
		"UnloggedTTL":           func(r *promiseRules) { r.unloggedTTL = true },
		"ShrinksEarly":          func(r *promiseRules) { r.shrinksEarly = true },
		"ShrinksLate":           func(r *promiseRules) { r.shrinksLate = true },
		"TrustsOldRise":         func(r *promiseRules) { r.trustsOldRise = true },
		"ForgetsGrantsInMemory": func(r *promiseRules) { r.forgetsGrantsInMemory = true },
		"IgnoresRecall":         func(r *promiseRules) { r.ignoresRecall = true },
		"ForgetsRecall":         func(r *promiseRules) { r.forgetsRecall = true },
		"LaggardConfirms":       func(r *promiseRules) { r.laggardConfirms = true },
		"RecallDropsPromises":   func(r *promiseRules) { r.recallDropsPromises = true },
		"RecallIsOvertaken":     func(r *promiseRules) { r.recallIsOvertaken = true },
		"CountsFromReply":       func(r *promiseRules) { r.fromReply = true },
		"GrantEndsLater":        func(r *promiseRules) { r.grantEndsLater = true },
		"StaleMembership":       func(r *promiseRules) { r.mayAnswer = func(read, prior uint64) bool { return prior <= read+1 } },
		"SuccessorMissesGrants": func(r *promiseRules) { r.successorMissesGrants = true },
		"SightingPrecedesChange": func(r *promiseRules) {
			r.since = func(_ uint64, s Sighting, now time.Duration) time.Duration { return MembersSince(0, s, now) }
		},
		"IgnoresDrift": func(r *promiseRules) {
			r.promise = func(until, now, ttl time.Duration) time.Duration { return max(until, now+ttl) }
		},
		"TakesBackPromise": func(r *promiseRules) {
			r.promise = func(_, now, ttl time.Duration) time.Duration { return now + Stretch(ttl) }
		},
		"EndsAfterQuestion": func(r *promiseRules) {
			r.left = func(until, since, logged, now time.Duration) time.Duration {
				if PromiseLeft(until, since, logged, now) <= 0 {
					return -time.Hour
				}
				return time.Hour
			}
		},
		"RevivesTrust": func(r *promiseRules) {
			r.extend = func(w int64, _, until time.Duration) int64 { return max(w, int64(until)) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rules := shippedPromises()
			mutate(&rules)
			for seed := range uint64(40_000) {
				if _, trusted := walkPromises(rules, seed); trusted {
					t.Logf("caught with seed %d", seed)
					return
				}
			}
			t.Error("got no early expiry")
		})
	}
}
