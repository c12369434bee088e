package place

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

// replicas counts the replicas on the given nodes.
func (c *cluster) replicas(nodes ...int) (sum int) {
	for _, s := range c.Shards {
		for _, n := range nodes {
			if slices.Contains(s.Nodes, c.Nodes[n].ID) {
				sum++
			}
		}
	}
	return sum
}

// balanced checks a settled cluster whose nodes all have weight 1. It returns an error if replicas
// of a shard share a zone, if a node has more than 1.25 times its zone's mean (or the next whole
// number, if that is larger), or if a node is listed first for too many or too few shards.
func (c *cluster) balanced(zones int) error {
	type group struct{ nodes, load int }
	usable, in, load, first := 0, map[string]group{}, map[string]int{}, map[string]int{}
	zone := map[string]string{}
	for _, n := range c.Nodes {
		zone[n.ID] = n.Zone
	}
	for i, s := range c.Shards {
		if i > 0 {
			first[s.Nodes[0]]++
		}
		used := map[string]int{}
		for _, n := range s.Nodes {
			load[n]++
			used[zone[n]]++
			g := in[zone[n]]
			in[zone[n]] = group{g.nodes, g.load + 1}
		}
		if len(used) < min(zones, len(s.Nodes)) {
			return fmt.Errorf("shard %d is in zones %v, want it in %d", i, used, min(zones, len(s.Nodes)))
		}
	}
	for _, n := range c.Nodes {
		if n.State == Usable {
			g := in[n.Zone]
			in[n.Zone] = group{g.nodes + 1, g.load}
			usable++
		} else if load[n.ID] > 0 {
			return fmt.Errorf("%s has %d replicas, and is to have none", n.ID, load[n.ID])
		}
	}
	owned := float64(len(c.Shards)-1) / float64(usable)
	for _, n := range c.Nodes {
		mean := float64(in[n.Zone].load) / float64(in[n.Zone].nodes)
		if n.State != Usable {
			continue
		}
		if most := max(1.25*mean, math.Ceil(mean)); float64(load[n.ID]) > most {
			return fmt.Errorf("%s has %d replicas, want at most %.1f", n.ID, load[n.ID], most)
		}
		if got := float64(first[n.ID]); math.Abs(got-owned) > 1 {
			return fmt.Errorf("%s is first for %v shards, want %.1f, one more or less", n.ID, got, owned)
		}
	}
	return nil
}

// In clusters of all sizes, nodes join, leave and drain, and a zone is lost. Each time the cluster
// settles in balance, and moves at most 1.2 times the necessary number of replicas.
//
// See https://github.com/aio-libs/aiokafka/issues/1176.
func TestNext_Scenarios(t *testing.T) {
	for _, nodes := range []int{3, 5, 12, 30} {
		for _, shards := range []int{16, 256} {
			for _, zones := range []int{1, 3} {
				t.Run(fmt.Sprintf("%dx%d/%d", nodes, shards, zones), func(t *testing.T) { scenario(t, nodes, shards, zones) })
			}
		}
	}
}

func scenario(t *testing.T, nodes, shards, zones int) {
	c := newCluster(nodes, zones, shards)
	total := func() float64 { return 3 * float64(shards) }
	step := func(name string, least float64, zones int) (w work) {
		t.Helper()
		w = c.settle(t)
		t.Logf("%-10s %d replicas moved, at least %.1f; %d other owners; %d rounds", name, w.replicas, least, w.firsts, w.rounds)
		if float64(w.replicas) > 1.2*math.Ceil(least) {
			t.Errorf("%s: %d replicas moved, want at most 1.2 times %.0f", name, w.replicas, math.Ceil(least))
		}
		if err := c.balanced(zones); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		return w
	}
	step("spread", total()*(1-3/float64(nodes)), zones)

	c.Nodes = append(c.Nodes, Node{ID: "new", Zone: "z0", Weight: 1})
	mates := (nodes+zones-1)/zones + 1 // nodes in its zone
	w := step("join", total()/float64(zones*mates), zones)
	if least := math.Ceil(float64(shards) / float64(nodes+1)); float64(w.firsts) > 1.7*least+1 {
		t.Errorf("join: %d shards have another owner, want at most 1.7 times %.0f", w.firsts, least)
	}
	c.set(Leaving, nodes)
	step("drain", float64(c.replicas(nodes)), zones)
	c.Nodes = c.Nodes[:nodes]

	if nodes == 3 { // no spare node can replace a lost one
		return
	}
	c.set(Gone, 1)
	step("gone", float64(c.replicas(1)), zones)
	c.set(Usable, 1)
	step("return", total()/float64(zones*((nodes+zones-2)/zones)), zones)

	if zones == 1 || nodes < 9 {
		return
	}
	var lost []int
	for n := 2; n < nodes; n += zones {
		lost = append(lost, n)
	}
	c.set(Gone, lost...)
	step("zone lost", float64(c.replicas(lost...)), zones-1)
	c.set(Usable, lost...)
	step("zone back", float64(shards), zones)
}

// A cluster of a thousand nodes also settles after it loses a zone, which is a fifth of its nodes.
func TestNext_Large(t *testing.T) {
	c := newSpread(1000, 5, 10000)
	c.Moves = 500
	c.settle(t)
	for n := 2; n < 1000; n += 5 {
		c.set(Gone, n)
	}
	least := 0
	for _, s := range c.Shards {
		for _, n := range s.Nodes {
			if (n[len(n)-1]-'0')%5 == 2 {
				least++
			}
		}
	}
	if w := c.settle(t); w.replicas > least*12/10 {
		t.Errorf("%d replicas moved, want at most 1.2 times %d", w.replicas, least)
	}
	if err := c.balanced(4); err != nil {
		t.Error(err)
	}
}

// A cluster grows from one node to 3, 5 and more, and is drained back to one. At every step each
// shard has the largest odd number of replicas that fits. However, three replicas do not shrink to
// one while two nodes remain.
func TestNext_Growth(t *testing.T) {
	c := newCluster(1, 1, 16)
	c.Replicas = 5
	want := map[int]int{1: 1, 2: 1, 3: 3, 4: 3, 5: 5, 6: 5, 7: 5}
	expect := func(nodes int) {
		t.Helper()
		c.settle(t)
		for i, s := range c.Shards {
			if len(s.Nodes) != want[nodes] {
				t.Fatalf("%d nodes: shard %d has %v, want %d replicas", nodes, i, s.Nodes, want[nodes])
			}
		}
	}
	expect(1)
	for n := 1; n < 7; n++ {
		c.Nodes = append(c.Nodes, Node{ID: fmt.Sprintf("n%d", n), Weight: 1})
		expect(n + 1)
	}
	for n := range 6 {
		c.set(Leaving, n)
		// The leaving node has one of three replicas and no replacement, so it keeps that replica.
		if stay := 6 - n; stay == 2 {
			want[stay] = 3
			expect(stay)
			c.set(Gone, n)
			continue
		}
		expect(6 - n)
		if got := c.replicas(n); got != 0 {
			t.Fatalf("n%d has %d replicas after its drain, want none", n, got)
		}
		c.set(Gone, n)
	}
}
