//go:build integration

package place

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

// A shape is a cluster with random sizes, zones, weights and workers.
type shape struct {
	cluster
	r *rand.Rand

	zones, skew           int
	weighted, partlyZoned bool
	farZone               bool    // the nodes of the last zone are unfit
	idleShare             float64 // the chance that a node other than the first runs no Own
}

func newShape(seed uint64) *shape {
	r := rand.New(rand.NewPCG(seed, 9))
	c := &shape{
		r: r, zones: r.IntN(5), skew: r.IntN(3), weighted: r.IntN(4) == 0, partlyZoned: r.IntN(12) == 0,
		idleShare: []float64{0, 0, 0, .5, .5, .9}[r.IntN(6)],
	}
	c.farZone = c.zones > 2 && r.IntN(8) == 0
	c.Replicas, c.Moves, c.Together = []int{3, 3, 5}[r.IntN(3)], 4, 4
	return c
}

// add adds a node under a random ID.
func (c *shape) add(n Node) {
	n.ID = fmt.Sprintf("%08x", c.r.Uint32())
	c.Nodes = append(c.Nodes, n)
}

// grow adds random nodes.
func (c *shape) grow(count int) {
	for range count {
		i := len(c.Nodes)
		n := Node{Weight: 1, Idle: i > 0 && c.r.Float64() < c.idleShare}
		if c.weighted {
			n.Weight = 1 << c.r.IntN(4)
		}
		if unzoned := c.zones == 0 || c.partlyZoned && c.r.IntN(3) == 0; !unzoned {
			zone := i % c.zones
			if i >= c.zones {
				zone = []int{zone, min(c.r.IntN(c.zones), c.r.IntN(c.zones)), c.r.IntN(max(c.zones-1, 1))}[c.skew]
			}
			n.Zone, n.Unfit = fmt.Sprint("z", zone), c.farZone && zone == c.zones-1
		}
		c.add(n)
	}
}

// bootstrap lays the shards out as release 0.8.0 does, where all shards of an owner have one successor.
func (c *shape) bootstrap(shards int) {
	replicas := min(c.Replicas, len(c.Nodes)-1+len(c.Nodes)%2)
	c.Shards = make([]Shard, shards+1)
	for s := range c.Shards {
		for r := range replicas {
			c.Shards[s].Nodes = append(c.Shards[s].Nodes, c.Nodes[(s+r)%len(c.Nodes)].ID)
		}
	}
}

func (c *cluster) node(id string) Node {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })]
}

func (c *cluster) isWorker(id string) bool { return !c.node(id).Idle }

// wantSettled settles the cluster, forgets the nodes that have left, and checks the layouts.
func (c *shape) wantSettled(t *testing.T, step string) {
	t.Helper()
	if w := c.settle(t); w.moves > 8*len(c.Shards) {
		t.Errorf("%s: got %+v, want at most 8 moves per shard", step, w)
	}
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n Node) bool { return n.State != Usable })
	for _, check := range []func() error{c.checkWorkers, c.checkZones, c.checkSuccessors} {
		if err := check(); err != nil {
			t.Fatalf("%s: %v\nnodes: %+v", step, err, c.Nodes)
		}
	}
}

// checkWorkers checks that each shard prefers a worker. Without zones, its successor is a worker too.
func (c *shape) checkWorkers() error {
	workers := slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return n.Idle })
	want := 1
	if c.zones <= 1 && !c.partlyZoned {
		want = min(len(workers), wantedWorkers)
	}
	for _, s := range c.Shards[1:] {
		if slices.ContainsFunc(s.Nodes[:want], func(id string) bool { return !c.isWorker(id) }) {
			return fmt.Errorf("got the layout %v, want %d workers in front", s.Nodes, want)
		}
	}
	return nil
}

// checkZones checks that no zone has a majority of a shard if the zones can prevent that.
func (c *shape) checkZones() error {
	size := map[string]int{}
	for _, n := range c.Nodes {
		size[n.Zone]++
	}
	for _, s := range c.Shards {
		room, inZone := 0, map[string]int{}
		for zone, nodes := range size {
			if zone != "" {
				room += min(nodes, len(s.Nodes)/2)
			}
		}
		for _, id := range s.Nodes {
			zone := c.node(id).Zone
			inZone[zone]++
			avoidable := zone != "" && room >= len(s.Nodes)
			if avoidable && 2*inZone[zone] > len(s.Nodes) {
				return fmt.Errorf("got the layout %v, want no majority in zone %s", s.Nodes, zone)
			}
		}
	}
	return nil
}

// checkSuccessors checks the bound on inheritance among equal workers. It exempts a shard for which the
// zones allow no other successor, because the spread over zones takes precedence.
func (c *shape) checkSuccessors() error {
	if c.weighted || c.farZone {
		return nil
	}
	return c.checkInheritance(c.zonesAllowAnotherSuccessor)
}

// zonesAllowAnotherSuccessor reports whether a shard has a third worker, or could get one in place of any
// replica but the owner's without a worse spread over zones.
func (c *shape) zonesAllowAnotherSuccessor(s Shard) bool {
	inZone := map[string]int{}
	for _, id := range s.Nodes {
		inZone[c.node(id).Zone]++
	}
	for _, n := range c.Nodes {
		if n.Idle || slices.Contains(s.Nodes[:2], n.ID) {
			continue
		}
		for _, id := range s.Nodes[1:] {
			if zone := c.node(id).Zone; zone == n.Zone || inZone[n.Zone] < inZone[zone] {
				return true
			}
		}
	}
	return false
}

// wantQuietRestarts checks that a short restart of any node moves nothing. With unequal weights, the absence
// of the emptiest node can reveal a move to another node that balances the load.
func (c *shape) wantQuietRestarts(t *testing.T) {
	t.Helper()
	for i, was := range c.Nodes {
		c.Nodes[i].State, c.Nodes[i].Brief = Away, true
		if moves := Next(c.Input); len(moves) > 0 {
			if balancesLoad := strings.HasPrefix(moves[0].Why, "balance: from node"); !c.weighted || !balancesLoad {
				t.Fatalf("got %v while node %s restarts, want no move", moves, was.ID)
			}
		}
		c.Nodes[i] = was
	}
}

// wantWorkWithout checks that a worker's long absence leaves every shard a worker, if a fit worker in its
// zone can stand in.
func (c *shape) wantWorkWithout(t *testing.T, i int) {
	t.Helper()
	c.set(Away, i)
	c.settle(t)
	absent := c.Nodes[i]
	works := func(n Node) bool { return !n.Idle && n.State == Usable }
	hasStandIn := slices.ContainsFunc(c.Nodes, func(n Node) bool { return works(n) && !n.Unfit && n.Zone == absent.Zone })
	for _, s := range c.Shards[1:] {
		if hasStandIn && !slices.ContainsFunc(s.Nodes, func(id string) bool { return works(c.node(id)) }) {
			t.Fatalf("got the layout %v while node %s is away, want a worker", s.Nodes, absent.ID)
		}
	}
	c.set(Usable, i)
}

// Random clusters start, grow, replace nodes, restart and miss a worker. After each step the layouts settle,
// every shard has a worker, no zone has an avoidable majority, and the successors share each owner's shards.
func TestNext_Shapes(t *testing.T) {
	shapes := uint64(300)
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		shapes = 3000
	}
	for seed := range shapes {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := newShape(seed)
			size := 3 + c.r.IntN([]int{7, 28}[c.r.IntN(2)])
			c.grow([]int{size, 3}[c.r.IntN(2)])
			c.bootstrap([]int{1, 16, 16, 64, 64}[c.r.IntN(5)])
			c.wantSettled(t, "bootstrap")
			for len(c.Nodes) < size {
				c.grow(1 + c.r.IntN(size-len(c.Nodes)))
				c.wantSettled(t, "growth")
			}
			for _, state := range []State{Leaving, Gone} {
				i := c.r.IntN(size)
				c.add(c.Nodes[i])
				c.set(state, i)
				c.wantSettled(t, "replacement")
			}
			c.wantQuietRestarts(t)
			c.wantWorkWithout(t, slices.IndexFunc(c.Nodes, func(n Node) bool { return !n.Idle }))
			c.wantSettled(t, "return")
		})
	}
}
