//go:build integration

package owner

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// This file lets an owner ask for either of two leases at any time, and a holder for either of two
// TTLs in any renewal. That covers every estimate of the conditions, however wrong.

type resizeRules struct {
	lease     func(length, want, deadline, confirmed time.Duration) (trusted, recorded time.Duration)
	asked     func(Session, time.Duration) Session
	loggedTTL func(Session, time.Duration) time.Duration
	granted   func(s Session, how How, ttl, now time.Duration) Session
	applied   func(l fsm.Life, heard fsm.Token, ttl, asked time.Duration) time.Duration
}

// These mark a write that is a claim, and only changes the lease, to bounds.lease or bounds.otherLease.
const (
	toFirstLease = 2 + iota
	toOtherLease
)

func (m *model) resizeMoves(s *state, i int, both func(move, int)) {
	n := &s.nodes[i]
	if m.otherLease == 0 || n.claim.phase != claimIdle || !m.good(s, i) || s.resizes == 3 {
		return
	}
	both(write, toFirstLease)
	both(write, toOtherLease)
}

// resize proposes a claim that keeps the token, without a confirmation.
func (m *model) resize(s *state, i int, to uint8, atOnce bool) {
	n := &s.nodes[i]
	s.resizes++
	n.claim = claiming{term: n.own.term, since: n.now, other: to == toOtherLease, plan: Plan{Replaces: fsm.Token(n.own.token), Keep: true}}
	m.proposeClaim(s, i, atOnce)
}

// wanted returns the lease that the claim of node i asks for.
func (m *model) wanted(s *state, i int) int32 {
	if s.nodes[i].claim.other {
		return m.otherLease
	}
	return m.lease[i]
}

// recordedLease returns the lease that the claim of node i names.
func (m *model) recordedLease(s *state, i int) int32 {
	n, want := &s.nodes[i], m.wanted(s, i)
	if !n.claim.plan.Keep || m.otherLease == 0 {
		return want
	}
	trusted, recorded := m.rules.resize.lease(unit(n.own.length), unit(want), time.Duration(n.own.word), unit(n.own.confirmed))
	n.own.length = int32(trusted)
	return int32(recorded)
}

// confirmed notes the start of a confirmation. A search with a fixed lease saves these states.
func (m *model) confirmed(o *owning, t0 int32) {
	if m.otherLease != 0 {
		o.confirmed = max(o.confirmed, t0)
	}
}

// ttlOf returns the TTL that a renewal asks for.
func (m *model) ttlOf(x message) time.Duration {
	if x.other {
		return unit(m.otherTTL)
	}
	return unit(m.ttl)
}

func growingLease(b *bounds) { two(b); b.otherLease, b.terms, b.length = 600, 3, 10 }

func shrinkingLease(b *bounds) {
	growingLease(b)
	b.lease[0], b.otherLease = 600, 200
}

func growingTTL(b *bounds) { sessions(b); b.ttl, b.otherTTL, b.releases, b.length = 300, 1200, 1, 10 }

func shrinkingTTL(b *bounds) {
	growingTTL(b)
	b.ttl, b.otherTTL = 1200, 200
}

// lateShortening starts after a renewal with a short TTL was forwarded and delayed, and a later
// renewal has granted a long TTL.
func lateShortening(b *bounds) {
	shrinkingTTL(b)
	b.prepare = func(s *state) {
		s.network[0] = entry{kind: renewEntry, incarnation: 1, attempt: 9, stamp: 1, about: 1, length: b.otherTTL}
	}
}

func resizeScenarios() []scenario {
	return []scenario{
		{"GrowingLease", func(b *bounds) { growingLease(b); b.drifts, b.restarts = 9, 1 }},
		{"ShrinkingLease", func(b *bounds) { shrinkingLease(b); b.drifts, b.forwards, b.releases = 9, 2, 1 }},
		{"ShrinkingLeaseAsleep", func(b *bounds) { shrinkingLease(b); b.rollCalls = true }},
		{"GrowingTTL", func(b *bounds) { growingTTL(b); b.drifts = 9 }},
		{"ShrinkingTTL", func(b *bounds) { shrinkingTTL(b); patient(b); b.ttl, b.drifts, b.terms = 500, 9, 3 }},
		{"LateShortening", lateShortening},
	}
}

func resizeMutants() []mutant {
	type d = time.Duration
	return []mutant{
		{"LongerLeaseBeforeTheLog", "(a)", func(r *rules) {
			r.resize.lease = func(_, want, deadline, confirmed d) (d, d) { return ResizeLease(want, want, deadline, confirmed) }
		}, growingLease, 150000, 50},
		{"ShorterLeaseAtOnce", "(a)", func(r *rules) {
			r.resize.lease = func(length, want, _, _ d) (d, d) { return min(length, want), want }
		}, shrinkingLease, 150000, 50},
		{"LongerTTLInMemory", "(d)", func(r *rules) {
			r.resize.asked = func(s Session, _ d) Session { return s }
		}, growingTTL, 150000, 56},
		{"ShorterTTLLoggedAtOnce", "(d)", func(r *rules) {
			r.resize.loggedTTL = func(_ Session, ttl d) d { return ttl }
		}, func(b *bounds) {
			shrinkingTTL(b)
			b.prepare = func(s *state) { s.nodes[0].own.session.Hot = false }
		}, 150000, 56},
		{"EarlierTTLForgotten", "(d)", func(r *rules) {
			r.resize.granted = func(s Session, how How, ttl, now d) Session {
				s.TTL = min(s.TTL, ttl)
				return Granted(s, how, ttl, now)
			}
		}, shrinkingTTL, 150000, 56},
		{"LateShorteningApplied", "(d)", func(r *rules) {
			r.resize.applied = func(_ fsm.Life, _ fsm.Token, _, asked d) d { return asked }
		}, lateShortening, 150000, 56},
	}
}
