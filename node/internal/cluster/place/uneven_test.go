package place

import (
	"math"
	"testing"
)

// Nodes get replicas, and are listed first, in proportion to their weights. This still holds after
// one node joins and one leaves.
func TestNext_Weights(t *testing.T) {
	c := newSpread(12, 1, 256)
	for i := range c.Nodes {
		c.Nodes[i].Weight = 1 + i%3
	}
	balanced := func(name string) {
		t.Helper()
		w := c.settle(t)
		t.Logf("%s: %+v", name, w)
		weight := 0
		for _, n := range c.Nodes {
			if n.State == Usable {
				weight += n.Weight
			}
		}
		first := make(map[string]int)
		for _, s := range c.Shards[1:] {
			first[s.Nodes[0]]++
		}
		for i, n := range c.Nodes {
			if n.State != Usable {
				continue
			}
			share := float64((len(c.Shards)-1)*n.Weight) / float64(weight)
			if got := c.replicas(i); float64(got) > 1.25*3*share {
				t.Errorf("%s: %s with weight %d has %d replicas, want at most 1.25 times %.1f", name, n.ID, n.Weight, got, 3*share)
			}
			if got := float64(first[n.ID]); math.Abs(got-share) > 1 {
				t.Errorf("%s: %s with weight %d is first for %v shards, want %.1f, one more or less", name, n.ID, n.Weight, got, share)
			}
		}
	}
	balanced("start")
	c.Nodes = append(c.Nodes, Node{ID: "new", Zone: "z0", Weight: 3})
	balanced("join")
	c.set(Gone, 5)
	balanced("gone")
}

// The only node of a zone has a replica of every shard if it keeps another zone from holding a majority.
// Otherwise, as with a misspelt zone, it has at most four times its share.
func TestNext_SmallZone(t *testing.T) {
	const shards = 240
	for _, tt := range []struct {
		nodes, otherZones   int
		unfit               bool
		wantLeast, wantMost int
	}{
		{5, 2, false, shards, shards},
		{11, 2, false, shards, shards},
		{41, 2, false, shards, shards},
		{41, 2, true, shards, shards},
		{41, 1, false, 4*3*shards/41 - 1, 4*3*shards/40 + 1},
		{41, 3, false, 1, 2 * 3 * shards / 40},
	} {
		c, last := newSpread(tt.nodes, tt.otherZones, shards), tt.nodes-1
		c.settle(t)
		c.Nodes[last].Zone, c.Nodes[last].Unfit = "small", tt.unfit
		for gone := range 2 {
			c.settle(t)
			if got := c.replicas(last); got < tt.wantLeast || got > tt.wantMost {
				t.Errorf("%+v, %d gone: the only node of its zone has %d replicas", tt, gone, got)
			}
			c.set(Gone, 0)
		}
	}
}

// Beside idle nodes, a worker with a misspelt zone keeps to the cap while other workers are below it.
func TestNext_SmallZoneBesideIdleNodes(t *testing.T) {
	const shards, workers, nodes = 240, 10, 41
	c, last := newSpread(nodes, 1, shards), nodes-1
	for i := workers; i < last; i++ {
		c.Nodes[i].Idle = true
	}
	c.Nodes[last].Zone = "small"
	c.settle(t)
	for i := range workers {
		replacement := c.Nodes[i]
		replacement.ID += "b"
		c.Nodes = append(c.Nodes, replacement)
		c.set(Leaving, i)
		c.settle(t)
	}
	if got, most := c.replicas(last), 4*3*shards/(nodes-1)+1; got > most {
		t.Errorf("the only node of its zone has %d replicas, want at most %d", got, most)
	}
}

// Restarting nodes with a zone one by one causes only slightly more moves than setting all zones at
// once.
func TestNext_ZonesToldOneByOne(t *testing.T) {
	unzoned := func() *cluster {
		c := newCluster(12, 3, 64)
		for i := range c.Nodes {
			c.Nodes[i].Zone = ""
		}
		c.settle(t)
		return c
	}
	zone := func(i int) string { return string(rune('a' + i%3)) }
	c, once := unzoned(), unzoned()
	sum := 0
	for i := range c.Nodes {
		c.Nodes[i].Zone, once.Nodes[i].Zone = zone(i), zone(i)
		sum += c.settle(t).replicas
	}
	if most := once.settle(t).replicas; sum > most*8/5 {
		t.Errorf("%d replicas moved, want at most 1.6 times %d", sum, most)
	}
	if err := c.balanced(3); err != nil {
		t.Error(err)
	}
}
