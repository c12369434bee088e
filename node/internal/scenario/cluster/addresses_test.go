//go:build integration

package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// settled is how long nodes need to store their peers' addresses.
const settled = 25 * time.Second

// backWithin waits until all nodes are ready and fails if that takes longer than limit.
func backWithin(t *testing.T, c *nodetest.Cluster, limit time.Duration, what string) {
	t.Helper()
	began := time.Now()
	c.AwaitReady()
	if took := time.Since(began); took > limit {
		t.Errorf("%s: ready after %v, want at most %v", what, took, limit)
	}
}

// Nodes keep their original seeds and Bootstrap setting, and move one at a time, in any order,
// until every seed is stale. Then one moves again, and all lose power and restart in place. Each
// time they find each other without a name service and remain the same cluster.
//
// See https://github.com/rqlite/rqlite/issues/1293.
func TestAddresses_StaleSeeds(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {2, 0, 1}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { c.Bootstrap = 3 }}, func(t *testing.T, c *nodetest.Cluster) {
				putValues(t, c, 5)
				cluster := clustersOf(c)
				last := order[len(order)-1]
				for round, i := range append(order, last) {
					if round%2 == 0 {
						c.Close(i)
					} else {
						c.Shutdown(i)
					}
					time.Sleep(20 * time.Second)
					c.RestartAt(i, fmt.Sprintf("127.7.%d.%d:7400", round, i+1))
					backWithin(t, c, 10*time.Second, fmt.Sprintf("node %d moved", i))
					time.Sleep(settled)
				}
				for i := range 3 {
					c.Kill(i)
					c.Reboot(i)
				}
				time.Sleep(20 * time.Second)
				for _, i := range order {
					c.Restart(i)
				}
				backWithin(t, c, 15*time.Second, "all restarted")
				if got := clustersOf(c); !slices.Equal(got, cluster) {
					t.Errorf("clusters: got %v, want %v", got, cluster)
				}
				harness.WantValues(t, c, 1, 5)
			})
		})
	}
}

// A node without replicas moves while it is down, and all its seeds are stale. It finds the cluster
// although one remembered address now belongs to a different node. Every node keeps its identity.
//
// See https://github.com/lni/dragonboat/issues/140.
func TestAddresses_RememberedAddressIsReused(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		caller := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		putValues(t, c, 3)
		for i := range 3 {
			c.Close(i)
			c.RestartAt(i, fmt.Sprintf("127.7.0.%d:7400", i+1))
			c.AwaitReady()
		}
		time.Sleep(settled)
		c.Close(caller)
		c.Close(0)
		old := c.Addr(0)
		c.RestartAt(0, "127.7.1.1:7400")
		other := c.Add(func(c *node.Config) { c.Bind, c.NoReplicas, c.Join = old, true, []string{"127.7.0.2:7400"} })
		c.AwaitReady()
		time.Sleep(2 * time.Minute)
		c.RestartAt(caller, "127.7.1.9:7400")
		backWithin(t, c, 15*time.Second, "the caller moved")
		harness.WantValues(t, c, caller, 3)
		addrs := map[string]string{}
		for m := range c.Node(caller).Members() {
			addrs[m.ID] = m.Addr
		}
		for _, i := range []int{0, 1, 2, caller, other} {
			if got := addrs[c.Node(i).ID()]; got != c.Addr(i) {
				t.Errorf("node %d is at %q, want %s", i, got, c.Addr(i))
			}
		}
	})
}

// A node without replicas is down while all others move, one at a time. They find it at its old
// address, although they have not seen it since they started.
func TestAddresses_AllOthersMoved(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		caller := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		putValues(t, c, 3)
		time.Sleep(settled)
		c.Kill(caller)
		for i := range 3 {
			c.Close(i)
			c.RestartAt(i, fmt.Sprintf("127.7.0.%d:7400", i+1))
			c.AwaitReady()
			time.Sleep(settled)
		}
		c.Restart(caller)
		backWithin(t, c, 30*time.Second, "the others moved")
		harness.WantValues(t, c, caller, 3)
	})
}

// The only seed of three nodes is lost for good. The other two shut down in turn, and one returns
// at a new address. It finds its peer, because a node that left to restart is remembered like one
// that crashed.
func TestAddresses_AllStopped(t *testing.T) {
	seed := func(_ int, c *node.Config) { c.Join = []string{"127.0.0.1:7400"} }
	harness.Run(t, 3, &nodetest.Options{Config: seed}, func(t *testing.T, c *nodetest.Cluster) {
		if c.Addr(0) != "127.0.0.1:7400" {
			t.Fatalf("the seed is %s", c.Addr(0))
		}
		time.Sleep(settled)
		c.Kill(0)
		c.Shutdown(1)
		c.Shutdown(2)
		c.RestartAt(2, "127.7.0.3:7400")
		c.Restart(1)
		harness.MustPut(t, c.Node(1).ShardAt(1), "k", "v")
	})
}
