//go:build integration

package damage_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A new replica that has missed its first messages catches up, although its leader is always confirming a read.
func TestNewReplica_CatchesUp(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1, Delay: 25 * time.Millisecond}, func(t *testing.T, c *nodetest.Cluster) {
		const owner, leaver = 0, 1
		c.PinOwner(1, owner)
		c.AwaitOwnedBy(1, owner)
		fresh := c.Add(nil)
		c.AwaitReady()
		ctx, cancel := context.WithCancel(t.Context())
		var background sync.WaitGroup
		defer background.Wait()
		defer cancel()
		for _, i := range []int{owner, 2} {
			background.Go(func() { // stops with ctx
				for ctx.Err() == nil {
					if !harness.Inspect(c.Node(i)).Refresh(1) {
						time.Sleep(time.Millisecond)
					}
				}
			})
		}
		c.Reject(owner, fresh)
		background.Go(func() {
			time.Sleep(12 * time.Second)
			c.Heal()
		})
		if err := c.Node(leaver).Drain(harness.Within(t, 30*time.Second)); err != nil {
			t.Errorf("got %v, want the drain to end", err)
		}
	})
}

// Health names a new replica that does not catch up, and does not blame the zones that it would balance.
func TestNewReplica_Overdue(t *testing.T) {
	zones := func(i int, c *node.Config) { c.Zone = []string{"a", "a", "b", "c"}[i] }
	harness.Run(t, 3, &nodetest.Options{Shards: 1, Config: zones}, func(t *testing.T, c *nodetest.Cluster) {
		const other = 2
		c.PinOwner(1, other)
		c.AwaitOwnedBy(1, other)
		fresh := c.Add(nil)
		c.AwaitReady()
		c.Drop(other, fresh)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		var warnings string
		for ; ctx.Err() == nil && !strings.Contains(warnings, "node node-3 is overdue"); time.Sleep(5 * time.Second) {
			warnings = harness.Warnings(t, c.Node(0))
		}
		if !strings.Contains(warnings, "node node-3 is overdue") || strings.Contains(warnings, "replicas of 1 of 1 shards") {
			t.Errorf("got %s, want a warning of the new replica, and none of the zones of shard 1", warnings)
		}
		c.Heal()
		c.Await("no warning", harness.Throttle(func() bool { return len(health(t, c.Node(0)).Warnings) == 0 }))
	})
}
