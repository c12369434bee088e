//go:build integration

package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A storm bootstraps a cluster while nodes start at odd times, see only some peers, are partitioned
// and crash.
type storm struct {
	nodes, bootstrap int
	rng              *rand.Rand
	c                *nodetest.Cluster
	group            []int // of each node; nodes of different groups do not reach each other
	kills            int   // still to come
	clusters         map[string]bool
}

// Bootstrap under heavy faults never forms more than one cluster, and forms one in the end.
//
// See https://github.com/hashicorp/consul/issues/2868.
func TestBootstrap_UnderFaults(t *testing.T) {
	for _, s := range []storm{{nodes: 3, bootstrap: 3}, {nodes: 5, bootstrap: 3}, {nodes: 5, bootstrap: 5}} {
		for _, seed := range harness.Seeds(10, 100) {
			t.Run(fmt.Sprintf("%dOf%d/%d", s.bootstrap, s.nodes, seed), func(t *testing.T) {
				harness.InBubble(t, func(t *testing.T) {
					s := s
					s.rng = rand.New(rand.NewPCG(seed, uint64(s.nodes*10+s.bootstrap)))
					s.run(t)
				})
			})
		}
	}
}

func (s *storm) run(t *testing.T) {
	s.c = nodetest.New(t, 0, &nodetest.Options{
		Replicas: 3,
		Seed:     s.rng.Uint64(),
		Delay:    time.Duration(1+s.rng.IntN(60)) * time.Millisecond, // slow, so that faults hit the middle
	})
	s.group = make([]int, s.nodes)
	s.kills = 1 + s.rng.IntN(4)
	s.clusters = map[string]bool{}
	const tick = 5 * time.Millisecond
	starts := make([]int, s.nodes) // in ticks
	for i := range starts {
		starts[i] = s.rng.IntN(600)
	}
	slices.Sort(starts)
	for now := range 1200 {
		for s.c.Len() < s.nodes && starts[s.c.Len()] <= now {
			s.add(s.c.Len())
		}
		switch s.rng.IntN(150) {
		case 0:
			s.part()
		case 1:
			s.restart()
		case 2:
			s.kill(s.rng.IntN(s.nodes))
		}
		s.killPending()
		s.look()
		time.Sleep(tick)
	}
	s.c.Heal()
	for i := range s.nodes {
		if s.c.Node(i) == nil {
			s.c.Restart(i)
		}
	}
	s.c.AwaitReady()
	s.look()
	if len(s.clusters) != 1 {
		t.Errorf("got %d clusters, want 1: %v", len(s.clusters), s.clusters)
	}
	harness.MustPut(t, s.c.Node(s.rng.IntN(s.nodes)).ShardAt(1), "k", "v")
}

// stormAddr returns the address of node i.
func stormAddr(i int) string { return fmt.Sprintf("127.1.0.%d:7400", i+1) }

// add starts node i. Its seeds are one earlier node and some random others, so all nodes are
// connected.
func (s *storm) add(i int) {
	s.c.Add(func(c *node.Config) {
		c.Bind, c.Bootstrap, c.Shards, c.Replicas = stormAddr(i), s.bootstrap, 1, 3
		c.Join = nil
		if i > 0 {
			c.Join = append(c.Join, stormAddr(s.rng.IntN(i)))
		}
		for k := range s.nodes {
			if s.rng.IntN(3) == 0 {
				c.Join = append(c.Join, stormAddr(k))
			}
		}
	})
	s.partNow()
}

// part partitions the nodes at random, or heals the partition.
func (s *storm) part() {
	n := 1 + s.rng.IntN(3)
	for i := range s.group {
		s.group[i] = s.rng.IntN(n)
	}
	s.c.Heal()
	s.partNow()
}

func (s *storm) partNow() {
	for i := range s.c.Len() {
		for k := range i {
			if s.group[i] != s.group[k] {
				s.c.Drop(i, k)
			}
		}
	}
}

func (s *storm) kill(i int) {
	if s.kills > 0 && i < s.c.Len() && s.c.Node(i) != nil {
		s.kills--
		s.c.Kill(i)
	}
}

// killPending may kill a node that has stored an incomplete plan, or another node at that moment.
func (s *storm) killPending() {
	for i := range s.c.Len() {
		if n := s.c.Node(i); n != nil && len(n.Status().Pending) > 0 && s.rng.IntN(10) == 0 {
			if s.rng.IntN(2) == 0 {
				i = s.rng.IntN(s.nodes)
			}
			s.kill(i)
		}
	}
}

// restart starts one of the nodes that are down.
func (s *storm) restart() {
	for i := range s.c.Len() {
		if s.c.Node(i) == nil {
			s.c.Restart(i)
			s.partNow()
			return
		}
	}
}

// look records which clusters the nodes belong to.
func (s *storm) look() {
	for _, n := range s.c.Nodes() {
		if c := n.Status().Cluster; c != "" {
			s.clusters[c] = true
		}
	}
}

// clustersOf returns the clusters that the running nodes belong to.
func clustersOf(c *nodetest.Cluster) []string {
	s := storm{c: c, clusters: map[string]bool{}}
	s.look()
	var all []string
	for id := range s.clusters {
		all = append(all, id)
	}
	return all
}

// Nodes do not bootstrap, and log why, if there are twice as many candidates as Bootstrap or if the
// candidates disagree on the number. Once that is fixed, they form one cluster.
func TestBootstrap_RefusesAmbiguousConfig(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		var book harness.Log
		c := nodetest.New(t, 0, &nodetest.Options{Replicas: 3, Config: func(_ int, c *node.Config) { c.Logger = book.Logger(hclog.Warn) }})
		for i := range 7 {
			c.Add(func(c *node.Config) {
				c.Bind, c.Bootstrap, c.Shards = stormAddr(i), 3, 1
				c.Join = []string{stormAddr(0)} // all hear of the odd one first
				if i == 0 {
					c.Bootstrap = 5
				}
			})
		}
		time.Sleep(30 * time.Second)
		book.Want(t, "a peer has a different Bootstrap")
		c.Shutdown(0)
		time.Sleep(30 * time.Second)
		book.Want(t, "cannot bootstrap: Bootstrap must be more than half")
		if got := clustersOf(c); len(got) > 0 {
			t.Errorf("founded %v, want none", got)
		}
		c.Shutdown(6)
		c.AwaitReady()
		if got := clustersOf(c); len(got) != 1 {
			t.Errorf("founded %v, want one", got)
		}
	})
}

// A bootstrap node that is lost before it stored the plan does not count, even if another bootstrap
// node returns at its address.
//
// See https://github.com/hashicorp/memberlist/issues/157.
func TestBootstrap_AddressOfLostNode(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Delay: 50 * time.Millisecond})
		pending := -1
		c.Await("a plan", func() bool {
			for i := range 3 {
				if len(c.Node(i).Status().Pending) > 0 {
					pending = i
				}
			}
			return pending >= 0
		})
		lost, moved := (pending+1)%3, (pending+2)%3
		lostAddr, movedAddr := c.Addr(lost), c.Addr(moved)
		c.Kill(lost)
		c.Kill(moved)
		time.Sleep(10 * time.Second) // the address is free
		c.RestartAt(moved, lostAddr)
		time.Sleep(30 * time.Second)
		if got := clustersOf(c); len(got) > 0 {
			t.Errorf("founded %v without the lost founder", got)
		}
		if got := c.Node(pending).Status().Pending; len(got) != 3 {
			t.Errorf("pending: got %v, want the plan's three nodes", got)
		}
		c.RestartAt(lost, movedAddr)
		c.AwaitReady()
		if got := clustersOf(c); len(got) != 1 {
			t.Errorf("founded %v, want one", got)
		}
	})
}
