//go:build integration

package placement_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A drain that times out asks for another node only if one is really missing. The system shard can
// shrink from five replicas to three, and a node with a nearly full disk accepts no replicas.
func TestNode_Drain_SaysWhatIsInTheWay(t *testing.T) {
	harness.Run(t, 5, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Await("five replicas of the system shard", func() bool { return len(harness.ReplicasOf(c, 0, 0)) == 5 })
		harness.WantDrainError(t, c, 0, 100*time.Millisecond, "they are being moved")
		if err := c.Node(0).Drain(harness.Within(t, 2*time.Minute)); err != nil {
			t.Fatal(err)
		}
		harness.AwaitReplicated(c)
		with := harness.ReplicasOf(c, 0, 1)
		full := slices.IndexFunc(c.Nodes()[1:], func(n *node.Node) bool { return !slices.Contains(with, n.ID()) }) + 1
		c.Disk(full).Low(true)
		time.Sleep(5 * time.Second) // until all have heard of it
		harness.WantDrainError(t, c, full%4+1, 20*time.Second, "start another")
	})
}

// The plan is not empty while replicas are lost, even if no node can replace them or the
// replacement has only just joined. Operators proceed when the plan is empty.
func TestNode_Plan_ReplicasAreLost(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		lost := c.Node(2).ID()
		c.Kill(2)
		time.Sleep(time.Minute)
		moves, err := c.Node(0).Plan(t.Context())
		if err != nil || len(moves) != 2 {
			t.Fatalf("without another node: got %v, %v, want one for each shard", moves, err)
		}
		for _, m := range moves {
			if !slices.Contains(m.From, lost) || len(m.To) > 0 || !strings.Contains(m.Why, lost) {
				t.Errorf("without another node: got %+v, want one that waits for a successor of %s", m, lost)
			}
		}
		c.Add(nil)
		c.Await("an empty plan", func() bool {
			moves, err := c.Node(0).Plan(t.Context())
			return err == nil && len(moves) == 0
		})
		time.Sleep(time.Second) // until node 0 has heard of the last layout
		if harness.HasReplicas(c, 0, lost) {
			t.Error("the plan is empty, and replicas are on the lost node")
		}
	})
}

// An abandoned Drain is soon undone. The next node to drain finds as many targets as before, and
// none of them ends up with the only copy.
func TestNode_Drain_GivenUp(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		harness.WantDrainError(t, c, 2, 20*time.Second, "start another")
		time.Sleep(time.Minute)
		harness.WantDrainError(t, c, 2, 20*time.Second, "start another") // it counts from the last one on
		time.Sleep(130 * time.Second)
		harness.WantDrainError(t, c, 1, time.Minute, "start another")
		if got := len(harness.ReplicasOf(c, 0, 1)); got != 3 {
			t.Errorf("the shard has %d replicas, want 3", got)
		}
	})
}

// Two nodes leave just after a third has joined. They do not leave the only copies on the fourth
// node, because the new node is about to take replicas.
func TestShutdown_Ephemeral_TwoBesideANewOne(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { c.Ephemeral = true }}, func(t *testing.T, c *nodetest.Cluster) {
		c.Add(nil)
		time.Sleep(2 * time.Second)
		var leave sync.WaitGroup
		for _, n := range c.Nodes()[:2] {
			leave.Go(func() { _ = n.Shutdown(harness.Within(t, 20*time.Second)) }) // it says that replicas are left
		}
		for range 100 {
			if got := len(harness.ReplicasOf(c, 2, 1)); got < 3 {
				t.Fatalf("the shard is to have %d replicas", got)
			}
			time.Sleep(100 * time.Millisecond)
		}
		leave.Wait()
	})
}
