//go:build integration

package cluster_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// With round trips of almost a tenth of the election timeout, a briefly silent node is seen as
// alive again.
func TestNode_Members_FarAway(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: func(_ int, c *node.Config) { c.ElectionTimeout = 3 * time.Second }}, func(t *testing.T, c *nodetest.Cluster) {
		far := func() {
			for i := range 3 {
				c.Delay(i, (i+1)%3, 140*time.Millisecond, 0)
			}
		}
		far()
		c.Isolate(2)
		c.Await("node 2 to be suspected", func() bool { return len(harness.Alive(c.Node(0))) == 2 })
		c.Heal()
		far()
		c.Await("all to be alive for all", func() bool { return len(harness.Alive(c.Node(0))) == 3 && len(harness.Alive(c.Node(1))) == 3 })
	})
}
