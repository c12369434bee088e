//go:build integration

package node_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// With ephemeral disks, a new node that passed the startup probe fails it again when another node
// is lost. The rollout must wait for re-replication.
func TestNode_Handler_Startup_Ephemeral(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { c.Ephemeral = true }}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(nil)
		whole := func() bool { return harness.Probe(c.Node(i), "/startupz").Code == http.StatusOK }
		c.Await("the new node to have started", harness.Throttle(whole))
		having := c.Node(i).Status().Shards[0].Replicas
		c.Kill(slices.IndexFunc([]int{0, 1, 2}, func(k int) bool { return slices.Contains(having, c.Node(k).ID()) }))
		time.Sleep(10 * time.Second)
		if whole() {
			t.Error("it has started, and the replicas of a lost node were not made anew")
		}
		c.Await("the replicas to be made anew", harness.Throttle(whole))
	})
}
