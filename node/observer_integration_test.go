//go:build integration

package node_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Each way of losing a shard has its own cause, and the next owner knows whether it was released.
func TestObserver_OwnershipCauses(t *testing.T) {
	for _, tc := range []struct {
		lost, gained node.OwnershipCause
		fault        func(c *nodetest.Cluster, owner int)
	}{
		{node.CauseRebalance, node.CauseHandover, func(c *nodetest.Cluster, i int) { c.PinOwner(1, (i+1)%3) }},
		{node.CauseShutdown, node.CauseHandover, func(c *nodetest.Cluster, i int) { c.Shutdown(i) }},
		{node.CauseStopped, node.CauseFailover, (*nodetest.Cluster).Close},
		{node.CauseLeaseExpired, node.CauseFailover, (*nodetest.Cluster).Isolate},
		{node.CauseDrain, node.CauseHandover, func(c *nodetest.Cluster, i int) {
			c.Add(nil)
			c.Await("the node is drained", func() bool { return c.Node(i).Drain(context.Background()) == nil })
		}},
		{node.CauseStopped, node.CauseFailover, func(c *nodetest.Cluster, i int) {
			c.Disk(i).Fail(errors.New("broken disk"))
			c.Node(i).ShardAt(1).Put(context.Background(), "k", nil, nil)
		}},
		// Only a node whose clock stood still has a valid lease when it learns of its successor.
		{node.CauseSuperseded, node.CauseFailover, func(c *nodetest.Cluster, i int) {
			c.Freeze(i)
			c.Isolate(i)
			time.Sleep(5 * time.Second)
			c.Heal()
		}},
	} {
		t.Run(string(tc.lost), func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				var (
					mu  sync.Mutex
					got []node.OwnershipChange
				)
				for _, n := range c.Nodes() {
					n.AddObserver(node.Observer{Ownership: func(x node.OwnershipChange) {
						mu.Lock()
						defer mu.Unlock()
						if x.Shard == 1 {
							got = append(got, x)
						}
					}})
				}
				tc.fault(c, c.AwaitOwner(1))
				var two []node.OwnershipChange
				c.Await("a loss and a gain", func() bool {
					mu.Lock()
					defer mu.Unlock()
					two = slices.SortedStableFunc(slices.Values(got), func(a, b node.OwnershipChange) int { return int(a.Token) - int(b.Token) })
					return len(two) >= 2 && !two[0].Gained // The shard may move on before its old owner hears of it.
				})
				if loss, gain := two[0], two[1]; loss.Gained || loss.Cause != tc.lost || !gain.Gained || gain.Cause != tc.gained || gain.Token <= loss.Token {
					t.Errorf("got %+v, want a loss by %s and then a gain by %s with a higher token", two, tc.lost, tc.gained)
				}
			})
		})
	}
}
