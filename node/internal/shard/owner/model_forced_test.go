//go:build integration

package owner

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// This model has one session whose grants are released by force, while no owner tells the holder. Voters
// lag, restart and skip entries. Grants, renewals and answers are delayed, lost and repeated. Two
// properties must hold:
//
//   - Once the holder accepts a renewal, it trusts no grant whose release a majority had applied when the
//     renewal was sent. Earlier renewals give trust for at most one TTL.
//   - The holder gives up no other grant than those that were released.

type forcedMutations struct {
	loadMakesNoList, listIsSentOnce, lateGrantIsTrusted, oldListReplacesNew, lastAnswerSuffices bool
}

type forcedVoter struct {
	applied int
	list    GrantList
}

type forcedRenewal struct {
	read    uint64 // the index of the holder's list
	applied int    // by a majority, when the renewal was sent
	answers []forcedAnswer
}

type forcedAnswer struct {
	voter int
	list  GrantList
}

type forcedModel struct {
	forcedMutations
	rng      *rand.Rand
	states   []GrantList // after each entry of the log
	voters   []forcedVoter
	renewals [2]forcedRenewal
	list     GrantList       // the newest that the holder has read
	trusts   map[uint64]bool // for each grant that has reached the holder
	accepted int             // the highest value of applied in an accepted renewal
}

func (m *forcedModel) last() GrantList { return m.states[len(m.states)-1] }

// commit makes a grant, or releases a grant by force.
func (m *forcedModel) commit() {
	s := m.last()
	s.Index++
	s.Held = slices.Clone(s.Held)
	if i := m.rng.IntN(4); i < len(s.Held) {
		s.Held = slices.Delete(s.Held, i, i+1)
	} else {
		s.LastToken++
		s.Held = append(s.Held, s.LastToken)
	}
	m.states = append(m.states, s)
}

func (m *forcedModel) releasedBy(index int, grant uint64) bool {
	return grant <= m.states[index].LastToken && !slices.Contains(m.states[index].Held, grant)
}

func (m *forcedModel) apply() {
	v := &m.voters[m.rng.IntN(len(m.voters))]
	from := v.applied
	v.applied += m.rng.IntN(len(m.states) - from)
	var forced []uint64
	for grant := range m.last().LastToken + 1 {
		if m.releasedBy(v.applied, grant) && !m.releasedBy(from, grant) {
			forced = append(forced, grant)
		}
	}
	if len(forced) == 0 {
		return
	}
	list, ok := v.list.Without(forced, uint64(v.applied))
	if !ok {
		list = m.states[v.applied]
	}
	v.list = list
}

// load is a restart or a snapshot.
func (m *forcedModel) load() {
	v := &m.voters[m.rng.IntN(len(m.voters))]
	v.applied += m.rng.IntN(len(m.states) - v.applied)
	v.list = m.states[v.applied]
	if m.loadMakesNoList {
		v.list = GrantList{}
	}
}

func (m *forcedModel) receiveGrant() {
	grant := uint64(m.rng.IntN(int(m.last().LastToken) + 1))
	if _, known := m.trusts[grant]; !known && grant != 0 {
		m.trusts[grant] = !m.list.Ended(grant) || m.lateGrantIsTrusted
	}
}

func (m *forcedModel) renew() {
	var applied []int
	for _, v := range m.voters {
		applied = append(applied, v.applied)
	}
	slices.Sort(applied)
	m.renewals[m.rng.IntN(2)] = forcedRenewal{read: m.list.Index, applied: applied[(len(applied)-1)/2]}
}

func (m *forcedModel) answer() {
	r, i := &m.renewals[m.rng.IntN(2)], m.rng.IntN(len(m.voters))
	v := &m.voters[i]
	if !v.list.NewerThan(r.read) {
		v.list = GrantList{}
	}
	if !slices.ContainsFunc(r.answers, func(a forcedAnswer) bool { return a.voter == i }) {
		r.answers = append(r.answers, forcedAnswer{i, v.list})
	}
	if m.listIsSentOnce {
		v.list = GrantList{}
	}
}

func (m *forcedModel) accept() {
	r := m.renewals[m.rng.IntN(2)]
	if 2*len(r.answers) <= len(m.voters) {
		return
	}
	if m.lastAnswerSuffices {
		r.answers = r.answers[len(r.answers)-1:]
	}
	for _, a := range r.answers {
		if a.list.NewerThan(m.list.Index) || m.oldListReplacesNew && a.list.Index != 0 {
			m.list = a.list
		}
		for grant, trusted := range m.trusts {
			m.trusts[grant] = trusted && !m.list.Ended(grant)
		}
	}
	m.accepted = max(m.accepted, r.applied)
}

// walkForced returns the first violation in a walk, or "".
func walkForced(mutations forcedMutations, seed uint64) string {
	m := &forcedModel{
		forcedMutations: mutations, rng: rand.New(rand.NewPCG(6, seed)), states: []GrantList{{}},
		voters: make([]forcedVoter, 1+seed%5), trusts: map[uint64]bool{},
	}
	steps := []func(){m.commit, m.apply, m.apply, m.load, m.receiveGrant, m.renew, m.answer, m.answer, m.answer, m.accept}
	for range 200 {
		steps[m.rng.IntN(len(steps))]()
		for grant, trusted := range m.trusts {
			if trusted && m.releasedBy(m.accepted, grant) {
				return "the holder renews a released grant"
			}
			if !trusted && !m.releasedBy(len(m.states)-1, grant) {
				return "the holder gives up a current grant"
			}
		}
	}
	return ""
}

func searchForced(mutations forcedMutations, walks uint64) (violation string, seed uint64) {
	for seed := range walks {
		if violation := walkForced(mutations, seed); violation != "" {
			return violation, seed
		}
	}
	return "", 0
}

// Renewals tell a holder about exactly the grants that were released by force.
func TestModel_ForcedReleases(t *testing.T) {
	walks := uint64(2000)
	if nightly() {
		walks = 500_000
	}
	if violation, seed := searchForced(forcedMutations{}, walks); violation != "" {
		t.Errorf("seed %d: %s", seed, violation)
	}
}

// Each rule of the grant lists is needed.
func TestModel_ForcedMutants(t *testing.T) {
	for _, mutations := range []forcedMutations{
		{loadMakesNoList: true}, {listIsSentOnce: true}, {lateGrantIsTrusted: true}, {oldListReplacesNew: true}, {lastAnswerSuffices: true},
	} {
		if violation, _ := searchForced(mutations, 2000); violation == "" {
			t.Errorf("%+v: got no violation", mutations)
		}
	}
}
