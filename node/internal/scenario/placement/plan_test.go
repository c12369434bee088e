//go:build integration

package placement_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Plan works while a shard has no owner, even if the planner never heard from that shard. The
// planner waits for the shard only in its first pass.
func TestNode_Plan_ShardWithoutOwner(t *testing.T) {
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.ElectionTimeout = 3 * time.Second }}
	harness.Run(t, 2, o, func(t *testing.T, c *nodetest.Cluster) {
		asks, lost := harness.AddClient(c), c.AwaitOwner(1)
		plans := 1 - lost // each of the two shards has a single replica, and each node one of them
		if got := harness.ReplicasOf(c, asks, 0); len(got) != 1 || got[0] != c.Node(plans).ID() {
			t.Fatalf("got the system shard on %v, want it on node %d", got, plans)
		}
		if err := harness.Inspect(c.Node(lost)).SetReplicas(harness.Within(t, 10*time.Second), 1, c.Node(lost).ID()); err != nil { // as if it had been moved there: nobody asks about a founding layout
			t.Fatal(err)
		}
		c.Kill(lost)
		c.Kill(plans)
		c.Restart(plans)
		time.Sleep(30 * time.Second) // until it owns the system shard, and knows who is here
		if _, err := c.Node(asks).Plan(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Two of a shard's three replicas are lost. Spare nodes exist, but there is no quorum to add them.
// Plan and Drain report that.
func TestNode_Plan_NoMajority(t *testing.T) {
	harness.Run(t, 5, &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		c.Await("five replicas of the system shard, which outlives what follows", func() bool { return len(harness.ReplicasOf(c, 0, 0)) == 5 })
		harness.AwaitReplicated(c)
		with, left := harness.ReplicasOf(c, 0, 1), -1
		for i := range 5 {
			switch id := c.Node(i).ID(); {
			case id == with[0]:
				left = i
			case slices.Contains(with, id):
				c.Kill(i)
			}
		}
		time.Sleep(time.Minute)
		moves, err := c.Node(left).Plan(t.Context())
		if err != nil || !slices.ContainsFunc(moves, func(m node.Move) bool { return m.Shard == 1 && !m.Busy && strings.Contains(m.Why, "no majority") }) {
			t.Errorf("plan: got %+v, %v, want that shard 1 has no majority", moves, err)
		}
		harness.WantDrainError(t, c, left, time.Second, "shard 1 has no majority")
	})
}
