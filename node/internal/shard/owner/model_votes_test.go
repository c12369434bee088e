//go:build integration

package owner

import (
	"maps"
	"math/bits"
	"testing"
	"time"
)

type waitRule = func(t0 time.Duration, owner string, voters map[uint64]string, votes []Vote) time.Duration

// unheard is a script in which the owner keeps its lease through the third node alone, so that the
// second node has not heard from a leader for a whole lease.
func unheard() []action {
	confirm := []action{act(tick, even), act(confirmStart, 0, 1), act(appendOK, 0, 2), act(readDone, 0)}
	return append(confirm, confirm...)
}

// voteMutants remove the rules by which a wait counts from the last contact with the old leader.
func voteMutants() []mutant {
	afterSilence := func(b *bounds) { two(b); b.script = unheard() }
	wait := func(f waitRule) func(*rules) { return func(r *rules) { r.claim.waitFrom = f } }
	return []mutant{
		{"WaitFromOwnContact", "(a)", wait(func(t0 time.Duration, _ string, _ map[uint64]string, votes []Vote) time.Duration {
			return min(t0, votes[0].Heard)
		}), afterSilence, 100000, 40},
		{"WaitFromVotersContact", "(a)", wait(func(t0 time.Duration, owner string, voters map[uint64]string, votes []Vote) time.Duration {
			return WaitFrom(t0, owner, voters, []Vote{{votes[0].Replica, longAgo}, votes[1]})
		}), afterSilence, 100000, 40},
		{"OwnersVoteBelieved", "(a)", wait(func(t0 time.Duration, _ string, voters map[uint64]string, votes []Vote) time.Duration {
			return WaitFrom(t0, "", voters, votes)
		}), afterSilence, 100000, 40},
		{"OldVoterHeardNothing", "(a)", func(r *rules) {
			r.claim.lastHeard = func(received, silence time.Duration) time.Duration {
				if silence == 0 {
					return longAgo
				}
				return LastHeard(received, silence)
			}
		}, func(b *bounds) { afterSilence(b); b.old[2], b.script = true, append(unheard(), act(tick, even)) }, 100000, 40},
		{"RestartedVoterHeardNothing", "(a)", func(r *rules) { r.broken.restartForgets = true }, func(b *bounds) { afterSilence(b); b.restarts = 1 }, 100000, 40},
		{"HeartbeatIsNoContact", "(a)", func(r *rules) { r.broken.heartbeatsUnheard = true }, two, 100000, 40},
		{"EntryIsNoContact", "(a)", func(r *rules) { r.broken.entriesUnheard = true }, func(b *bounds) { two(b); b.writes = 2 }, 150000, 50},
		{"SilenceReportedAtPreVote", "(a)", func(r *rules) { r.broken.reportAtPreVote = true }, two, 150000, 50},
	}
}

// The shorter wait is really taken: once a majority has not heard from the owner for a lease, the
// next leader owns the shard without any time passing. With a voter of release 0.1.0, it cannot.
func TestModel_SilenceCountsAsWaiting(t *testing.T) {
	for _, old := range []bool{false, true} {
		m := &model{bounds: fixed(), rules: shipped()}
		m.old[2] = old
		m.script = []action{act(tick, even), act(tick, even), act(tick, even),
			act(elect, 1, 2), act(appendOK, 1, 2), act(claimStart, 1, 1), act(appendOK, 1, 2), act(applyNext, 1), act(readDone, 1)}
		s := m.start()
		n := &s.nodes[1]
		if got := MayClaim(n.claim.plan, unit(n.claim.t0), unit(n.now)); got == old || n.claim.phase != claimWaiting {
			t.Errorf("voter of 0.1.0 %v: may claim at once: got %v in phase %d, want %v", old, got, n.claim.phase, !old)
		}
	}
}

// The model's group has three fixed voters. This search covers every group of up to five nodes, in
// which the owner's membership is up to one step away from the new leader's. Whichever majority
// confirmed the lease, and whichever nodes voted, the wait never starts before that confirmation.
func TestWaitFrom_EveryMembership(t *testing.T) {
	if group, quorum, voted, found := earlyWait(WaitFrom, 0, false); found {
		t.Errorf("voters %05b, confirmed by %05b, votes of %05b: the wait starts before the confirmation", group, quorum, voted)
	}
	for name, mutant := range map[string]waitRule{
		"HalfIsEnough": func(t0 time.Duration, owner string, voters map[uint64]string, votes []Vote) time.Duration {
			fewer := maps.Clone(voters)
			for id := range voters {
				if len(fewer) == len(voters) && !hasVote(votes, id) {
					delete(fewer, id)
				}
			}
			return WaitFrom(t0, owner, fewer, votes)
		},
		"RemovedVoterCounts": func(t0 time.Duration, owner string, voters map[uint64]string, votes []Vote) time.Duration {
			latest := time.Duration(0)
			for _, v := range votes {
				latest = max(latest, v.Heard)
				if v.Replica == 0 {
					return t0
				}
			}
			if 2*len(votes) <= len(voters) {
				return t0
			}
			return latest
		},
	} {
		if _, _, _, found := earlyWait(mutant, 0, false); !found {
			t.Errorf("mutant %s broke nothing", name)
		}
	}
}

// A deposed owner with a valid lease can change the membership any number of times, because its
// proposals are forwarded. The voters that confirmed its lease may then all be gone. The wait rests
// on the quorum that committed the last change, which includes a leader that received no append.
func TestWaitFrom_ForwardedChanges(t *testing.T) {
	if group, quorum, voted, found := earlyWait(WaitFrom, 1, true); found {
		t.Errorf("voters %05b, changed by %05b, votes of %05b: the wait starts before the confirmation", group, quorum, voted)
	}
	if _, _, _, found := earlyWait(WaitFrom, 1, false); !found {
		t.Error("mutant ForwardedChangeIsNoContact broke nothing")
	}
}

func hasVote(votes []Vote, replica uint64) bool {
	for _, v := range votes {
		if v.Replica == replica {
			return true
		}
	}
	return false
}

// earlyWait searches for a case in which rule starts the wait before the owner's last confirmation.
// Since that confirmation began, a quorum has acknowledged a message of the node leader, which has a
// contact of its own only if leaderHeard is set. Sets of nodes are bit masks. Node 0 is the owner.
func earlyWait(rule waitRule, leader uint, leaderHeard bool) (group, quorum, voted uint, found bool) {
	const nodes, confirmed, t0 = 5, 1, 2
	for group = 1; group < 1<<nodes; group++ {
		voters := map[uint64]string{}
		for i := range uint64(nodes) {
			if group>>i&1 == 1 {
				voters[i] = string(rune('a' + i))
			}
		}
		for step := range nodes + 1 {
			owners := (group ^ 1<<step) & (1<<nodes - 1) // The last step changes nothing.
			for quorum = range uint(1 << nodes) {
				if quorum>>leader&1 == 0 || quorum&^owners != 0 || 2*bits.OnesCount(quorum) <= bits.OnesCount(owners) {
					continue
				}
				heard := quorum
				if !leaderHeard {
					heard &^= 1 << leader
				}
				for voted = range uint(1 << nodes) {
					var votes []Vote
					for i := range uint64(nodes) {
						if voted>>i&1 == 1 {
							votes = append(votes, Vote{i, time.Duration(heard >> i & 1 * confirmed)})
						}
					}
					if rule(t0, "a", voters, votes) < confirmed {
						return group, quorum, voted, true
					}
				}
			}
		}
	}
	return 0, 0, 0, false
}
