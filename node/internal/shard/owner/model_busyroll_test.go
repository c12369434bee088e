//go:build integration

package owner

import (
	"testing"
	"time"
)

type busyRules struct {
	present func(called, own Position, priorChange uint64) bool
	index   func(read, committed, lastChange uint64) uint64
}

// The owner of a busy shard counts voters that may be one change behind. In no group of up to five
// nodes does its roll call succeed after an election.
func TestBusyRoll_EveryMembership(t *testing.T) {
	if g, found := lateBusyQuorum(busyRules{PresentBusy, BusyIndex}); found {
		t.Errorf("%05b: a roll call succeeds after the election of another leader", g)
	}
	for name, mutant := range map[string]busyRules{
		"BusyWithAnyLog":    {func(called, own Position, _ uint64) bool { return PresentBusy(called, own, 0) }, BusyIndex},
		"CallsBeyondChange": {PresentBusy, func(_, committed, _ uint64) uint64 { return committed }},
		"CallsAtChange":     {PresentBusy, func(_, committed, change uint64) uint64 { return min(committed, change) }},
	} {
		if _, found := lateBusyQuorum(mutant); !found {
			t.Errorf("mutant %s broke nothing", name)
		}
	}
}

func TestBusyRoll_OutlastsOneChange(t *testing.T) {
	g := changingGroup{voters: 0b0111, next: 0b1111, storedFirst: 0b1111}
	if !g.confirms(busyRules{PresentBusy, BusyIndex}) {
		t.Error("the roll call fails after a single change")
	}
}

const groupNodes = 5

// A changingGroup has had up to two membership changes since its owner read the voters. Sets of nodes
// are bit masks.
type changingGroup struct {
	voters, next              uint64 // before and after the first change
	storedFirst, storedSecond uint64 // the nodes whose logs have each change
	voted                     uint64 // the nodes that have voted in a later term
}

// lateBusyQuorum searches for a roll call that succeeds after an election.
func lateBusyQuorum(r busyRules) (g changingGroup, found bool) {
	const sets = uint64(1 << groupNodes)
	for g.voters = range sets {
		for step := range groupNodes + 1 {
			g.next = (g.voters ^ 1<<step) % sets // The last step adds or removes a learner.
			for stored := range sets * sets {
				g.storedFirst, g.storedSecond = stored/sets, stored%sets
				if g.storedSecond&^g.storedFirst != 0 {
					continue
				}
				for g.voted = 1; g.voted < sets; g.voted++ {
					if g.mayHaveElected() && g.confirms(r) {
						return g, true
					}
				}
			}
		}
	}
	return g, false
}

// mayHaveElected reports whether the votes can have made a leader. Once the second change is committed,
// any set of nodes may have become the electorate.
func (g changingGroup) mayHaveElected() bool {
	afterFirst := majority(g.voted, g.next) || majority(g.storedSecond, g.next)
	return majority(g.voted, g.voters) || majority(g.storedFirst, g.voters) && afterFirst
}

// confirms reports whether a roll call succeeds. The owner has seen the first change committed.
func (g changingGroup) confirms(r busyRules) bool {
	const read, firstChange, committed = 1, 3, 4
	called := Position{Leader: 1, Term: 1, Committed: r.index(read, committed, firstChange)}
	present := make([]time.Duration, 0, groupNodes)
	for i := range groupNodes {
		own := Position{Leader: 1, Term: 1 + g.voted>>i&1}
		priorChange := uint64(read)
		if g.storedSecond>>i&1 == 1 {
			priorChange = firstChange
		}
		switch {
		case g.voters>>i&1 == 0:
		case r.present(called, own, priorChange):
			present = append(present, 0)
		default:
			present = append(present, Unanswered)
		}
	}
	return QuorumSince(present) != Unanswered
}
