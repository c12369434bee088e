//go:build integration

package owner

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// A notice tells a successor that a token has ended. It stays in the network forever, so any node
// may receive it at any time and any number of times. The successor's campaign is an ordinary
// election.

// byNotice marks a release that sends a notice instead of an entry.
const byNotice = 1

// firstNotice marks the start of a claim by a node that has the first notice. Later notices follow.
const firstNotice = unconfirmed + 1

// noticeMoves adds the claims that node i may start without a confirmation because of a notice.
func (m *model) noticeMoves(s *state, i int, add func(action)) {
	for k, token := range s.notices {
		if token != 0 && !NeedsConfirmation(m.rules.claim.afterNotice(s.nodes[i].machine.claim, token)) {
			add(act(claimStart, i, 0, firstNotice+k))
		}
	}
}

// giveNotice ends the lease, and only then sends the notice.
func (m *model) giveNotice(s *state, i int) {
	s.notices[s.releases] = fsm.Token(s.nodes[i].own.token)
	s.releases++
	if !m.rules.broken.endAfterRelease {
		s.end(i)
	}
}

func notices(b *bounds) { b.notices, b.releases = true, 2 }

// noticeGiven starts after the first owner has sent a notice. That node still leads.
func noticeGiven(b *bounds) {
	notices(b)
	patient(b)
	b.script = []action{act(release, 0, 0, byNotice)}
}

func noticeScenarios() []scenario {
	return []scenario{
		{"Notice", func(b *bounds) { notices(b); b.writes, b.restarts, b.forwards = 2, 1, 2 }},
		{"NoticeGiven", noticeGiven},
		{"NoticeWithSession", func(b *bounds) { silent(b, 800, 600); notices(b); b.terms = 3 }},
	}
}

func noticeMutants() []mutant {
	return []mutant{
		{"LeaseEndsAfterNotice", "(a)", func(r *rules) { r.broken.endAfterRelease = true },
			func(b *bounds) { noticeGiven(b); two(b) }, 100000, 40},
		{"NoticeEndsAnyToken", "(a)", func(r *rules) {
			r.claim.afterNotice = func(c fsm.Claim, ended fsm.Token) fsm.Claim {
				c.Released = c.Released || ended != 0
				return c
			}
		}, noticeGiven, 100000, 50},
		{"TokenKeptAfterNotice", "(a)", func(r *rules) {
			r.claim.plan = func(c fsm.Claim, me ID, _ fsm.Token, dead bool) Plan { return PlanClaim(c, me, c.Token, dead) }
			r.lease.extend = func(w int64, _, until time.Duration) int64 { return max(w, int64(until)) }
		}, func(b *bounds) { noticeGiven(b); two(b) }, 100000, 50},
		{"OutdatedNoticeBelieved", "(a)", func(r *rules) {
			r.apply.accepts = func(c fsm.Claim, q fsm.ClaimRequest) bool {
				q.Replaces = c.Token
				return c.Accepts(q)
			}
		}, func(b *bounds) { noticeGiven(b); two(b) }, 150000, 50},
	}
}
