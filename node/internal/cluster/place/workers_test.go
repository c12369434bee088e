package place

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// Each shard has two workers in front, and the workers' shares differ by at most one.
func TestNext_IdleNodes(t *testing.T) {
	for _, shards := range []int{16, 37} {
		for workers := 1; workers <= 6; workers++ {
			for idle := 1; idle <= 7; idle++ {
				c := newSpread(max(workers+idle, 3), 1, shards+1)
				for i := range c.Nodes {
					c.Nodes[i].Idle = i >= workers
				}
				c.settle(t)
				owned := make([]int, workers)
				for _, s := range c.Shards[1:] {
					for place, id := range s.Nodes[:min(workers, 2)] {
						i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })
						if i >= workers {
							t.Fatalf("%d workers, %d idle: got the layout %v, want workers in front", workers, idle, s.Nodes)
						}
						owned[i] += 1 - place
					}
				}
				if slices.Max(owned)-slices.Min(owned) > 1 {
					t.Errorf("%d workers, %d idle: got the split %v, want it even", workers, idle, owned)
				}
			}
		}
	}
}

// A shard does not give up a zone for a second worker.
func TestNext_ZonesBeforeWorkers(t *testing.T) {
	c := newSpread(6, 3, 17)
	for i := range c.Nodes {
		c.Nodes[i].Idle = i%3 != 0
	}
	c.settle(t)
	for _, s := range c.Shards[1:] {
		if slices.Contains(s.Nodes, "n0") == slices.Contains(s.Nodes, "n3") {
			t.Errorf("got the layout %v, want one replica in the workers' zone", s.Nodes)
		}
	}
}

// With any idle nodes, plans follow the rules and come to an end.
func TestNext_RandomIdleNodes(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 2000 {
		c := newSpread(3+r.IntN(8), 1, 2+r.IntN(20))
		c.Replicas, c.Moves = 1+2*r.IntN(3), 1+r.IntN(5)
		zones := 1 + r.IntN(4)
		for i := range c.Nodes {
			n := &c.Nodes[i]
			n.Idle, n.New, n.Weight, n.Zone = r.IntN(2) == 0, r.IntN(9) == 0, 1+r.IntN(3), fmt.Sprint(r.IntN(zones))
			if r.IntN(6) == 0 {
				n.State = State(r.IntN(4))
			}
		}
		if w := c.settle(t); w.moves > 8*len(c.Shards) {
			t.Fatalf("%+v: got %+v, want at most 8 moves per shard", c.Input, w)
		}
	}
}

// The user shards are divided evenly, whichever node owns the system shard.
func TestNext_SystemShardIsNoWork(t *testing.T) {
	for nodes := 3; nodes <= 12; nodes++ {
		for shards := nodes; shards <= 2*nodes; shards++ {
			c := newCluster(nodes, 1, shards+1)
			c.settle(t)
			owned := make([]int, nodes)
			for _, s := range c.Shards[1:] {
				owned[slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == s.Nodes[0] })]++
			}
			if slices.Max(owned)-slices.Min(owned) > 1 {
				t.Errorf("%d nodes, %d shards: got the split %v, want it even", nodes, shards, owned)
			}
		}
	}
}
