package reconcile

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// fakeOwnership is the ownership of replica 1, with a fixed set of replicas that keep up.
type fakeOwnership struct {
	ownership
	following []uint64
}

func (fakeOwnership) Replica() *shard.Replica { return &shard.Replica{ID: 1} }

func (fakeOwnership) Lagging() []string { return nil }

func (o fakeOwnership) Follows(_ context.Context, id uint64) bool {
	return slices.Contains(o.following, id)
}

// onNodes places replica i on node i.
func onNodes(ids ...uint64) map[uint64]string {
	nodes := map[uint64]string{}
	for _, id := range ids {
		nodes[id] = stub.ID(int(id))
	}
	return nodes
}

type ids = []uint64

// A voter may leave only if a majority of the remaining voters keeps up.
func TestMembers_HasQuorumWithout(t *testing.T) {
	for _, c := range []struct {
		voters, following ids
		excluded          uint64
		want              bool
	}{
		{ids{1, 2}, nil, 2, true},
		{ids{1, 2, 3}, ids{2}, 3, true},
		{ids{1, 2, 3}, ids{3}, 3, false},
		{ids{1, 2, 3}, ids{2}, 1, false},
		{ids{1, 2, 3, 4}, ids{2}, 4, true},
		{ids{1, 2, 3, 4, 5}, ids{2, 5}, 5, false},
		{ids{1, 2, 3, 4, 5}, ids{2, 3}, 5, true},
		{ids{1, 2, 3}, nil, 4, true}, // a learner
	} {
		m := &Members{o: fakeOwnership{following: c.following}}
		if got := m.HasQuorumWithout(t.Context(), owner.Members{Voters: onNodes(c.voters...)}, c.excluded); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// A voter is removed early only if it is unwanted, dead by both gossip and Raft, and dispensable.
func TestMembers_RemovableDeadVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := stub.Start(t, 3)[1].Peers // Gossip knows nodes 1 and 2, but not node 3.
		for name, c := range map[string]struct {
			wanted, following ids
			want              uint64
		}{
			"Dead":                 {ids{1, 2, 4}, ids{2}, 3},
			"StillWanted":          {ids{1, 2, 3}, ids{2}, 0},
			"FollowsDespiteGossip": {ids{1, 2, 4}, ids{2, 3}, 0},
			"AliveButBehind":       {ids{1, 3, 4}, ids{3}, 0},
			"OthersLackQuorum":     {ids{1, 2, 4}, nil, 0},
		} {
			m := &Members{peers: peers, o: fakeOwnership{following: c.following}}
			if got := m.removableDeadVoter(t.Context(), onNodes(c.wanted...), owner.Members{Voters: onNodes(1, 2, 3)}); got != c.want {
				t.Errorf("%s: got replica %d, want %d", name, got, c.want)
			}
		}
	})
}

// A promotion waits for every wanted learner, and for no other learner.
func TestMembers_LaggingLearner(t *testing.T) {
	group := owner.Members{Voters: onNodes(1, 2), Learners: onNodes(3, 4)}
	for _, c := range []struct {
		wanted, following ids
		want              string
	}{
		{ids{1, 3, 4}, ids{3, 4}, ""},
		{ids{1, 3, 4}, ids{3}, stub.ID(4)},
		{ids{1, 2, 3}, ids{3}, ""},
	} {
		m := &Members{o: fakeOwnership{following: c.following}}
		if got := m.findLagging(t.Context(), onNodes(c.wanted...), group); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
