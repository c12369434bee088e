//go:build integration

package admin_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The overview shows work that fails on one node or on all nodes. It invites a rollout only while
// nothing else is wrong.
func TestDashboard_FailingWork(t *testing.T) {
	const advice = "you can roll back or deploy a fix"
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		s, outage := serve(t, c.Node(0), tokens()), make(chan struct{})
		for _, n := range c.Nodes() { // The work begins to fail after the rollout has passed each node.
			c.Await("the node has started", harness.Throttle(func() bool { return n.CheckStartup(t.Context()) == nil }))
		}
		for i, n := range c.Nodes() {
			go n.Own(t.Context(), nil, func(ctx context.Context, _ node.Ownership) error { // stops with the test
				if i == 2 {
					return errors.New("wrong password")
				}
				select {
				case <-outage:
					return errors.New("no database")
				case <-ctx.Done():
					return nil
				}
			})
		}
		time.Sleep(time.Minute)
		s.want("GET ui/nodes", "", 200, node.UnfitWork.Describe())
		s.want("GET ui/overview", "", 200, "node-2 is unfit for work")
		s.want("GET ui/overview", "", 200, "restart only that node with the previous release or a fix")

		close(outage)
		time.Sleep(time.Minute)
		s.want("GET ui/overview", "", 200, "all shards of Own keep failing")
		s.want("GET ui/overview", "", 200, advice)

		c.Kill(1)
		time.Sleep(15 * time.Second)
		if strings.Contains(s.want("GET ui/overview", "", 200, "degraded").body, advice) {
			t.Error("the overview invites a rollout while a node is down")
		}
	})
}
