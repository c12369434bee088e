package place

import (
	"fmt"
	"slices"
	"testing"
)

// cluster simulates a cluster that carries out moves immediately.
type cluster struct{ Input }

// newCluster returns nodes n0, n1, … in the given number of zones. All shards are on the first
// three nodes, or on the first node.
func newCluster(nodes, zones, shards int) *cluster {
	c := &cluster{Input{Replicas: 3, Moves: 8, Shards: make([]Shard, shards)}}
	for i := range nodes {
		c.Nodes = append(c.Nodes, Node{ID: fmt.Sprintf("n%d", i), Zone: fmt.Sprintf("z%d", i%zones), Weight: 1})
	}
	for i := range c.Shards {
		for n := range min(nodes, 3) {
			c.Shards[i].Nodes = append(c.Shards[i].Nodes, c.Nodes[n].ID)
		}
		if nodes < 3 {
			c.Shards[i].Nodes = c.Shards[i].Nodes[:1]
		}
	}
	return c
}

// set sets the state of the given nodes.
func (c *cluster) set(s State, nodes ...int) {
	for _, n := range nodes {
		c.Nodes[n].State = s
	}
}

// work counts the effort that a cluster needed to settle.
type work struct{ rounds, moves, replicas, firsts int }

// settle carries out moves until none remain, and checks each against the rules.
func (c *cluster) settle(t testing.TB) (w work) {
	t.Helper()
	for {
		moves := Next(c.Input)
		if len(moves) == 0 {
			return w
		}
		if err := check(c.Input, moves); err != nil {
			t.Fatalf("round %d: %v", w.rounds, err)
		}
		w.rounds++
		for _, m := range moves {
			old := c.Shards[m.Shard].Nodes
			for _, n := range m.Nodes {
				if !slices.Contains(old, n) {
					w.replicas++
				}
			}
			if old[0] != m.Nodes[0] {
				w.firsts++
			}
			c.Shards[m.Shard].Nodes = m.Nodes
			w.moves++
		}
		if w.rounds > 100*len(c.Shards) {
			t.Fatalf("no end after %d rounds: %+v", w.rounds, moves)
		}
	}
}

// newSpread is like newCluster but puts three replicas of each shard on consecutive nodes, so the
// cluster is nearly settled.
func newSpread(nodes, zones, shards int) *cluster {
	c := newCluster(nodes, zones, shards)
	for i := range c.Shards {
		for r := range c.Shards[i].Nodes {
			c.Shards[i].Nodes[r] = c.Nodes[(i+r)%nodes].ID
		}
	}
	return c
}
