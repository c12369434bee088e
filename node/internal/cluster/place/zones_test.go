package place

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// With three or more zones, no zone keeps a majority of any shard, in whichever order up to twelve nodes
// come and go.
func TestNext_NoZoneHoldsMajority(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		c := newCluster(3, 1, 9)
		for i := 3; i < 12; i++ {
			c.Nodes = append(c.Nodes, Node{ID: fmt.Sprint("n", i), Zone: fmt.Sprint("z", max(r.IntN(6)-2, 0))})
			if r.IntN(4) == 0 {
				c.set(Leaving, r.IntN(i))
			}
			c.settle(t)
			zoneOf, zones := map[string]string{}, map[string]bool{}
			for _, n := range c.Nodes {
				if n.State == Usable {
					zoneOf[n.ID], zones[n.Zone] = n.Zone, true
				}
			}
			for s, shard := range c.Shards {
				inZone := map[string]int{}
				for _, id := range shard.Nodes {
					inZone[zoneOf[id]]++
					if len(zones) >= 3 && 2*inZone[zoneOf[id]] > len(shard.Nodes) {
						t.Fatalf("zones %v: got shard %d on %v, want no majority in a zone", zoneOf, s, shard.Nodes)
					}
				}
			}
		}
	}
}

// The system shard does not grow into one zone while the node that it needs in another is new.
func TestNext_SystemShardWaitsForZone(t *testing.T) {
	c := newCluster(3, 3, 1)
	c.Nodes = append(c.Nodes, Node{ID: "a", Zone: "z0"}, Node{ID: "b", Zone: "z0"}, Node{ID: "c", Zone: "z1", New: true})
	for _, want := range []int{3, 5} {
		c.settle(t)
		if got := c.Shards[0].Nodes; len(got) != want {
			t.Errorf("got %v, want %d replicas", got, want)
		}
		c.Nodes[5].New = false
	}
}

// A shard with a lagging replica is not rebalanced, and drops that replica when it shrinks.
func TestNext_Lagging(t *testing.T) {
	c := newCluster(4, 1, 8)
	for s := range c.Shards {
		c.Shards[s].Lagging = []string{"n0"}
	}
	if moves := Next(c.Input); len(moves) > 0 {
		t.Errorf("got %v, want no move", moves)
	}
	c.Replicas = 1
	c.settle(t)
	for _, s := range c.Shards {
		if len(s.Nodes) != 1 || slices.Contains(s.Nodes, "n0") {
			t.Errorf("got %v, want one replica that does not lag", s.Nodes)
		}
	}
}
