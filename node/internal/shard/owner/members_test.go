package owner

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// apply returns the group's membership after a step.
func apply(t *testing.T, m Members, s Step) Members {
	t.Helper()
	m.Voters, m.Learners = maps.Clone(m.Voters), maps.Clone(m.Learners)
	switch s.Kind {
	case AddLearner:
		if m.Has(s.Replica) || m.on(s.Node) != 0 {
			t.Fatalf("adds replica %d, which is a member of %v", s.Replica, m)
		}
		m.Learners[s.Replica] = s.Node
	case Promote:
		if m.Learners[s.Replica] == "" {
			t.Fatalf("promotes replica %d, which is no learner of %v", s.Replica, m)
		}
		m.Voters[s.Replica] = m.Learners[s.Replica]
		delete(m.Learners, s.Replica)
	case Remove:
		if !m.Has(s.Replica) {
			t.Fatalf("removes replica %d, which is no member of %v", s.Replica, m)
		}
		delete(m.Voters, s.Replica)
		delete(m.Learners, s.Replica)
	}
	return m
}

// The steps take any membership to the wanted one. The number of voters never drops below the
// smaller of its initial and final values, the owner never removes itself, and no step undoes
// another.
func TestNextStep_Converges(t *testing.T) {
	set := func(ids ...uint64) map[uint64]string {
		m := map[uint64]string{}
		for _, id := range ids {
			m[id] = fmt.Sprint("node-", id%50)
		}
		return m
	}
	for name, tt := range map[string]struct {
		wanted, voters, learners map[uint64]string
		steps                    int
	}{
		"settled":               {set(1, 2, 3), set(1, 2, 3), set(), 0},
		"grows":                 {set(1, 16, 17), set(1), set(), 4},
		"grows, half way":       {set(1, 16, 17), set(1, 16), set(17), 1},
		"replaces":              {set(1, 2, 16), set(1, 2, 3), set(), 3},
		"replaces the owner":    {set(2, 3, 16), set(1, 2, 3), set(), 4},
		"replaces all":          {set(16, 17, 18), set(1, 2, 3), set(), 10},
		"shrinks":               {set(1), set(1, 2, 3), set(), 2},
		"returns to a node":     {set(1, 2, 53), set(1, 2, 3), set(), 3},
		"drops a former plan's": {set(1, 2, 17), set(1, 2, 3), set(16), 4},
	} {
		t.Run(name, func(t *testing.T) {
			m, self := Members{Voters: tt.voters, Learners: tt.learners}, uint64(1)
			least := min(len(tt.voters), len(tt.wanted))
			if tt.wanted[53] != "" {
				least-- // the node's former replica must be removed first
			}
			for n := 0; ; n++ {
				s := NextStep(tt.wanted, m, self)
				if s.Kind == Settled {
					if diff := cmp.Diff(Members{Voters: tt.wanted, Learners: set()}, m); diff != "" || n != tt.steps {
						t.Errorf("after %d steps, want %d: (-want +got)\n%s", n, tt.steps, diff)
					}
					return
				}
				if n > 20 {
					t.Fatalf("no end: %v", m)
				}
				if s.Kind == HandOver {
					for id := range tt.wanted {
						self = id
					}
					continue
				}
				if s.Kind == Remove && s.Replica == self {
					t.Fatalf("the owner removes itself from %v", m)
				}
				m = apply(t, m, s)
				if len(m.Voters) < least {
					t.Fatalf("%v leaves %d voters, want at least %d", s, len(m.Voters), least)
				}
			}
		})
	}
}

// No step removes a group's last voter or the owner's own replica, even if the wanted set is empty
// or names replicas that never existed.
//
// See https://github.com/lni/dragonboat/issues/75.
func TestMembers_LastVoterStays(t *testing.T) {
	r := rand.New(rand.NewPCG(88, 0))
	some := func(most int) map[uint64]string {
		m := map[uint64]string{}
		for range r.IntN(most + 1) {
			id := uint64(1 + r.IntN(8))
			m[id] = fmt.Sprint("node-", id)
		}
		return m
	}
	for range 10_000 {
		m := Members{Voters: some(4), Learners: map[uint64]string{}}
		self := uint64(1 + r.IntN(8))
		m.Voters[self] = fmt.Sprint("node-", self)
		wanted := some(3)
		for range 20 {
			s := NextStep(wanted, m, self)
			if s.Kind == Settled || s.Kind == HandOver {
				break
			}
			m = apply(t, m, s)
			if m.Voters[self] == "" {
				t.Fatalf("%v removes the owner's replica %d; wanted %v", s, self, wanted)
			}
		}
	}
}

// A node's former replica must be removed before its new one is added, but that must not delay the
// replacement of a dead replica. Until the replacement exists, the group needs the former replica
// for its quorum.
func TestNextStep_FormerReplicaLast(t *testing.T) {
	const dead, former = 1, 3
	m := Members{Voters: map[uint64]string{dead: "a", 2: "b", former: "c"}, Learners: map[uint64]string{}}
	wanted := map[uint64]string{2: "b", 17: "e", 18: "c"}
	for range 20 {
		s := NextStep(wanted, m, 2)
		if s.Kind == Settled {
			return
		}
		if up := len(m.Voters); s.Kind == Remove && s.Replica != dead && m.Voters[dead] != "" && 2*(up-2) <= up-1 {
			t.Fatalf("%v of %v would leave no majority", s, m)
		}
		m = apply(t, m, s)
	}
	t.Errorf("no end: %v", m)
}
