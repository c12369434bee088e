//go:build integration

package place

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// source turns bytes into small numbers. It returns zeros once the bytes are used up.
type source []byte

func (s *source) next(n int) int {
	if len(*s) == 0 {
		return 0
	}
	b := (*s)[0]
	*s = (*s)[1:]
	return int(b) % n
}

// input builds an arbitrary Input, which may be one that no caller should pass: an even replica
// goal, duplicate or unknown nodes, or empty shards.
func (s *source) input() Input {
	in := Input{Replicas: s.next(9) - 1, Moves: s.next(8)}
	for range s.next(12) {
		in.Nodes = append(in.Nodes, Node{
			ID: fmt.Sprintf("n%d", s.next(16)), Zone: fmt.Sprint("z", s.next(4)), Weight: s.next(5), State: [...]State{Usable, Usable, Usable, Away, Gone, Leaving, 9}[s.next(7)],
		})
	}
	for range s.next(12) {
		shard := Shard{Busy: s.next(8) == 7}
		for range s.next(7) {
			shard.Nodes = append(shard.Nodes, fmt.Sprintf("n%d", s.next(16)))
		}
		in.Shards = append(in.Shards, shard)
	}
	return in
}

// holds checks that the plan for any input follows the rules, does not depend on the order of the
// nodes, and converges.
func holds(t *testing.T, b []byte) {
	s := source(b)
	in := s.input()
	moves := Next(in)
	if err := check(in, moves); err != nil {
		t.Fatalf("%+v: %v", in, err)
	}
	other, seen := in, make(map[string]bool)
	other.Nodes = nil
	for _, n := range in.Nodes {
		if !seen[n.ID] {
			other.Nodes = append(other.Nodes, n)
		}
		seen[n.ID] = true
	}
	slices.Reverse(other.Nodes)
	if diff := cmp.Diff(moves, Next(other)); diff != "" {
		t.Fatalf("%+v: other moves when the nodes come in another order:\n%s", in, diff)
	}
	c := cluster{in}
	if w := c.settle(t); w.moves > 8*len(in.Shards) {
		t.Fatalf("%+v: %+v for %d shards", in, w, len(in.Shards))
	}
}

// No input makes Next panic, and every plan follows the rules.
func FuzzNext(f *testing.F) {
	f.Add([]byte{4, 4, 5, 1, 1, 1, 0, 2, 2, 1, 0, 3, 3, 1, 4, 4, 0, 1, 0, 5, 1, 1, 0, 3, 0, 3, 1, 2, 3, 0, 3, 2, 3, 4})
	f.Fuzz(holds)
}

// TestNext_Random checks the properties of FuzzNext on random inputs in every test run.
func TestNext_Random(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		b := make([]byte, 130)
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		holds(t, b)
	}
}

// A settled cluster does not change, whichever nodes are temporarily away. A new node that keeps
// flapping gets the replicas it would have got anyway, with at most four changes per shard,
// of which two may copy data.
//
// See https://github.com/aio-libs/aiokafka/issues/1176.
func TestNext_Flapping(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, nodes := range []int{3, 4, 5, 12} {
		for _, zones := range []int{1, 2, 3} {
			c := newCluster(nodes, zones, 32)
			c.settle(t)
			for range 100 {
				for n := range c.Nodes {
					c.Nodes[n].State = State(r.IntN(2))
				}
				if moves := Next(c.Input); len(moves) > 0 {
					t.Fatalf("%d nodes in %d zones, some away: got %+v, want nothing", nodes, zones, moves)
				}
			}
			for n := range c.Nodes {
				c.Nodes[n].State = Usable
			}
			c.Nodes = append(c.Nodes, Node{ID: "new", Zone: "z1", Weight: 1})
			changes, copies := make([]int, len(c.Shards)), make([]int, len(c.Shards))
			for round := range 100 {
				c.set(State(round%2), nodes)
				for _, m := range Next(c.Input) {
					if slices.ContainsFunc(m.Nodes, func(id string) bool { return !slices.Contains(c.Shards[m.Shard].Nodes, id) }) {
						copies[m.Shard]++
					}
					c.Shards[m.Shard].Nodes = m.Nodes
					changes[m.Shard]++
				}
			}
			if slices.Max(changes) > 4 || slices.Max(copies) > 2 {
				t.Errorf("%d nodes in %d zones and one that flaps: got the changes %v and copies %v, want at most 4 and 2", nodes, zones, changes, copies)
			}
			c.set(Usable, nodes)
			if moves := Next(c.Input); len(moves) > 0 {
				t.Errorf("%d nodes in %d zones and one that flapped: got %+v, want nothing left to do", nodes, zones, moves)
			}
		}
	}
}

// Every planner makes the same decision, regardless of the order in which nodes are listed.
//
// See https://github.com/grafana/dskit/issues/438.
func TestPlan_NodeOrderDoesNotMatter(t *testing.T) {
	r := rand.New(rand.NewPCG(134, 0))
	for range 1000 {
		in := Input{Replicas: 3, Moves: 100}
		for i := range 3 + r.IntN(9) {
			in.Nodes = append(in.Nodes, Node{ID: fmt.Sprint("n", i), Zone: fmt.Sprint("z", r.IntN(3)), Weight: 1 + r.IntN(3), State: State(r.IntN(4))})
		}
		for range 1 + r.IntN(16) {
			var s Shard
			for _, i := range r.Perm(len(in.Nodes))[:3] {
				s.Nodes = append(s.Nodes, in.Nodes[i].ID)
			}
			in.Shards = append(in.Shards, s)
		}
		want := Next(in)
		for range 4 {
			r.Shuffle(len(in.Nodes), func(i, k int) { in.Nodes[i], in.Nodes[k] = in.Nodes[k], in.Nodes[i] })
			if diff := cmp.Diff(want, Next(in)); diff != "" {
				t.Fatalf("another order, other moves (-want +got):\n%s", diff)
			}
		}
	}
}
