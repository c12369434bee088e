//go:build integration

package placement_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Two of three ephemeral nodes crash a minute apart, and each returns at once as a new node. The
// first node's replicas are replaced before the second crash, although ReplaceAfter is longer, so
// nothing is lost.
func TestHealing_EphemeralNodesCrash(t *testing.T) {
	shards := harness.UnderRace(6, 2)
	o := harness.GrowingCluster(func(c *node.Config) { c.Ephemeral, c.ReplaceAfter = true, 5*time.Minute })
	o.Shards = shards
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for s := 1; s <= shards; s++ {
			harness.MustPut(t, c.Node(2).ShardAt(s), "k", "v")
		}
		c.Kill(0)
		c.Wipe(0)
		c.Restart(0)
		time.Sleep(time.Minute)
		c.Kill(1)
		for s := 1; s <= shards; s++ {
			if r, err := c.Node(2).ShardAt(s).Get(harness.Within(t, 30*time.Second), "k"); err != nil || string(r.Value) != "v" {
				t.Errorf("shard %d: got %q, %v, want v", s, r.Value, err)
			}
		}
	})
}

// A new node crashes three times, soon after each start. No replicas are rebalanced to it until it
// stays up longer, because they would be lost and re-replicated endlessly.
func TestHealing_CrashingNodeGetsNothing(t *testing.T) {
	harness.Run(t, 3, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(nil)
		id := c.Node(i).ID()
		for range 3 {
			time.Sleep(2 * time.Second) // the others have heard of it
			c.Kill(i)
			c.Restart(i)
		}
		time.Sleep(45 * time.Second)
		if harness.HasReplicas(c, 0, id) {
			t.Error("it has replicas, want that it lives for a minute first")
		}
		c.Await("replicas on the node, which lives on", harness.Throttle(func() bool { return harness.HasReplicas(c, 0, id) }))
		harness.AwaitReplicated(c)
	})
}

// A shard returns to its preferred node after that node crashes and restarts, but not after the
// third crash. Each further crash would leave the shard briefly without an owner.
func TestBalancer_CrashingNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		first := c.AwaitOwner(1)
		crash := func() {
			c.Kill(first)
			c.AwaitOwner(1)
			time.Sleep(5 * time.Second) // the others have noticed
			c.Restart(first)
		}
		for range 2 {
			crash()
			c.AwaitOwnedBy(1, first)
			time.Sleep(time.Second)
		}
		crash()
		time.Sleep(20 * time.Second)
		if c.AwaitOwner(1) == first {
			t.Error("the shard went back to a node that has crashed three times")
		}
	})
}

// A node that restarts cleanly every 5 s gets its shard back twice, and then not until it stays up.
func TestBalancer_RestartingNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		first, returns := c.AwaitOwner(1), 0
		for range 6 {
			c.Shutdown(first)
			c.Restart(first)
			time.Sleep(5 * time.Second)
			if c.AwaitOwner(1) == first {
				returns++
			}
		}
		if returns != 2 {
			t.Errorf("the shard returned after %d of 6 restarts, want 2", returns)
		}
	})
}
