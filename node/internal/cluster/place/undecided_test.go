package place

import (
	"slices"
	"testing"
)

// A drain gives up no copy that an undecided node could hold, and every other copy as before.
func TestNext_Undecided(t *testing.T) {
	for _, tt := range []struct {
		name            string
		nodes, replicas int
		leaving         []int
		undecided       []string
		want            []string // the nodes of shard 1, which starts on the first nodes
	}{
		{"ThreeToOne", 3, 3, []int{0, 1}, nil, []string{"n2"}},
		{"ThreeWithAbandonedDrain", 3, 3, []int{0, 1}, []string{"n0"}, []string{"n0", "n1", "n2"}},
		{"ThreeWithAbsentSpare", 3, 3, []int{0, 1}, []string{"spare"}, []string{"n0", "n1", "n2"}},
		{"AllDrainWithAbsentSpare", 3, 3, []int{0, 1, 2}, []string{"spare"}, []string{"n0", "n1", "n2"}},
		{"AllDrainWithAbandonedDrain", 3, 3, []int{0, 1, 2}, []string{"n0"}, []string{"n0", "n1", "n2"}},
		{"StayingNodeCountsOnce", 3, 3, []int{0, 1}, []string{"n2"}, []string{"n2"}},
		{"AbandonedDrainUsesFreeNode", 4, 3, []int{0}, []string{"n0"}, []string{"n1", "n2", "n3"}},
		{"CallerGetsFreeNodeFirst", 4, 3, []int{0, 1}, []string{"n1"}, []string{"n1", "n2", "n3"}},
		{"FiveToThree", 5, 5, []int{0, 1}, nil, []string{"n2", "n3", "n4"}},
		{"FiveWithAbsentSpare", 5, 5, []int{0}, []string{"spare"}, []string{"n0", "n1", "n2", "n3", "n4"}},
		{"FiveToThreeDespiteOneSpare", 5, 5, []int{0, 1}, []string{"spare"}, []string{"n2", "n3", "n4"}},
		{"FiveToThreeKeepsUndecided", 5, 5, []int{0, 1, 2}, []string{"n1"}, []string{"n1", "n3", "n4"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(tt.nodes, tt.nodes, 2)
			c.Replicas, c.Undecided = tt.replicas, tt.undecided
			for s := range c.Shards {
				for _, n := range c.Nodes[3:tt.replicas] {
					c.Shards[s].Nodes = append(c.Shards[s].Nodes, n.ID)
				}
			}
			c.set(Leaving, tt.leaving...)
			c.settle(t)
			if got := slices.Sorted(slices.Values(c.Shards[1].Nodes)); !slices.Equal(got, tt.want) {
				t.Errorf("got replicas on %v, want %v", got, tt.want)
			}
		})
	}
}

// The system shard's extra replicas are above Replicas, so a drain does not wait for them.
func TestNext_UndecidedSystemShard(t *testing.T) {
	c := newCluster(5, 5, 2)
	c.settle(t)
	c.Undecided = []string{"spare"}
	c.set(Leaving, 0)
	c.settle(t)
	if got := c.Shards[0].Nodes; len(got) != 3 || slices.Contains(got, "n0") {
		t.Errorf("got the system shard on %v, want three replicas and none on n0", got)
	}
}
