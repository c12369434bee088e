//go:build integration

package owner

import (
	"os"
	"slices"
	"strconv"
	"testing"
)

// fixed returns the bounds that scenarios and mutants start from.
func fixed() bounds {
	return bounds{lease: [members]int32{200, 200, 200}, ttl: 300, terms: 4, length: 10, writes: 1, releases: 1, drifts: 9, forwards: 1, messages: 2}
}

// nightly reports whether the long searches are enabled.
func nightly() bool { return os.Getenv("OARLOCK_NIGHTLY") != "" }

// A scenario selects the faults that may occur in a search.
type scenario struct {
	name   string
	bounds func(*bounds)
}

func scenarios() []scenario {
	return slices.Concat(resizeScenarios(), noticeScenarios(), []scenario{
		{"Owner", func(b *bounds) { b.writes, b.releases, b.restarts, b.forwards = 2, 2, 1, 2 }},
		{"OwnerOfUnevenLeases", func(b *bounds) { b.lease = [members]int32{400, 200, 300} }},
		{"OwnerAfterRelease", func(b *bounds) { b.restarts, b.releases, b.forwards, b.prepare = 1, 2, 2, released }},
		{"OwnerAfterSilence", func(b *bounds) { b.restarts, b.writes, b.script = 2, 2, unheard() }},
		{"OwnerBesideOldNodes", func(b *bounds) { b.restarts, b.old[2], b.script = 1, true, unheard() }},
		{"OwnerAsleep", func(b *bounds) { asleep(b); b.restarts = 2 }},
		{"OwnerBusy", func(b *bounds) { busyCalls(b); b.restarts = 2 }},
		{"SessionAsleep", func(b *bounds) { asleep(b); patient(b); b.sessions, b.writes, b.ttl = true, 0, 600 }},
		{"Session", func(b *bounds) { b.sessions, b.writes = true, 0 }},
		{"SessionInOneTerm", one},
		{"SessionOpened", func(b *bounds) { unopened(b); b.terms, b.releases = 3, 1 }},
		{"LongSession", func(b *bounds) { b.sessions, b.writes, b.ttl, b.restarts, b.forwards = true, 0, 600, 1, 2 }},
		{"SilentSession", func(b *bounds) { silent(b, 800, 600); b.releases, b.forwards, b.terms = 1, 2, 3 }},
		{"SilentSessionOfLongLeases", func(b *bounds) { silent(b, 1200, 600); patient(b); b.releases, b.terms = 1, 3 }},
		{"Succeeded", func(b *bounds) { sessions(b); b.ttl, b.script, b.terms = 500, succeeded(), 3 }},
		{"SessionAfterSilence", func(b *bounds) { b.sessions, b.writes, b.ttl, b.script = true, 0, 400, unheard() }},
		{"SlowOwner", slowOwner},
		{"SlowHolder", slowHolder},
		{"Overtaken", func(b *bounds) { silent(b, 800, 700); patient(b); b.script, b.releases = overtaken(), 1 }},
	})
}

// Random walks from fixed seeds check that the guarantees hold under all faults:
//
//  1. A shard has at most one owner.
//  2. An entry with a stale stamp changes nothing.
//  3. Tokens increase.
//  4. No hold is ended while its holder still trusts it.
//  5. A read reflects everything that was seen before it.
func TestModel_Walks(t *testing.T) {
	count := 10_000
	switch {
	case nightly():
		count = 500_000
	case underRace:
		count = 500
	}
	for _, sc := range scenarios() {
		t.Run(sc.name, func(t *testing.T) {
			t.Parallel()
			m := &model{bounds: fixed(), rules: shipped()}
			sc.bounds(&m.bounds)
			seed, _ := strconv.ParseUint(os.Getenv("OARLOCK_SEED"), 10, 64) // zero outside the nightly run
			r := m.walks(7+seed, count, 70)
			if r.breach != "" {
				t.Error(m.report(r))
			}
			t.Logf("%d steps", r.steps)
		})
	}
}

// The guarantees hold in every state that is reachable in one term, in which the owner's lease
// repeatedly expires and is claimed again. The nightly run also covers an election.
func TestModel_EveryState(t *testing.T) {
	for _, x := range []struct {
		name    string
		terms   uint8
		length  uint8
		nightly bool
	}{
		{"OneTerm", 1, 5, false},
		{"TwoTerms", 2, 4, true},
	} {
		t.Run(x.name, func(t *testing.T) {
			if x.nightly && !nightly() {
				t.Skip("the search is long: use make nightly-model-rest")
			}
			t.Parallel()
			m := &model{bounds: fixed(), rules: shipped()}
			two(&m.bounds)
			m.terms, m.length, m.forwards, m.eager = x.terms, x.length, 0, true
			r := m.all(100_000_000, nil)
			if r.breach != "" {
				t.Error(m.report(r))
			}
			if !r.whole {
				t.Errorf("gave up after %d states", r.states)
			}
			t.Logf("%d states, %d steps", r.states, r.steps)
		})
	}
}

// A leader whose lease expired, or that released the shard, becomes the owner again in the same
// term. Otherwise the shard would stay without an owner, as it does with a state machine that
// requires a newer term.
func TestModel_ClaimsAgain(t *testing.T) {
	lapsed := func(s *state) { s.end(0) }
	for name, prepare := range map[string]func(*state){"Lapsed": lapsed, "Released": released} {
		t.Run(name, func(t *testing.T) {
			m := &model{bounds: fixed(), rules: shipped()}
			two(&m.bounds)
			m.terms, m.length, m.forwards, m.eager, m.prepare = 1, 5, 0, true, prepare
			owned := func(s *state) bool { return m.good(s, 0) }
			if r := m.all(1_000_000, owned); r.whole || len(r.trace) == 0 {
				t.Errorf("no path to an owner in %d states", r.states)
			}
			accepts := m.rules.apply.accepts
			m.rules.apply.accepts = newerTermOnly(accepts)
			if r := m.all(1_000_000, owned); !r.whole || len(r.trace) > 0 {
				t.Errorf("a machine that asks for newer terms: got an owner after %d steps (whole %v), want none", len(r.trace), r.whole)
			}
		})
	}
}
