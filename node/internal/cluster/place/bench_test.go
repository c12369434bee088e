package place

import (
	"fmt"
	"testing"
)

// BenchmarkNext measures one decision in four cases: nothing to do, a node is gone, a node has
// joined, and three nodes form a new zone. The last case takes more work than any other change.
func BenchmarkNext(b *testing.B) {
	for _, size := range []struct{ nodes, shards int }{{50, 512}, {1000, 10000}} {
		c := newSpread(size.nodes, 2, size.shards)
		c.Moves = 16
		c.settle(b)
		run := func(name string, in Input) {
			b.Run(fmt.Sprintf("%dx%d/%s", size.nodes, size.shards, name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					Next(in)
				}
			})
		}
		run("settled", c.Input)
		c.set(Gone, 7)
		run("gone", c.Input)
		c.set(Usable, 7)
		c.Nodes = append(c.Nodes, Node{ID: "new", Zone: "z0", Weight: 1})
		run("joined", c.Input)
		for i := range 3 {
			c.Nodes[i].Zone = "small"
		}
		c.Moves = 200
		run("rezoned", c.Input)
	}
}
