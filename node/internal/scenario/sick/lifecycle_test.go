package sick_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A cluster that stays slow still replaces a dead node, restarts its nodes and drains a node.
func TestSlowCluster_ChangesNodes(t *testing.T) {
	cases := []struct {
		name            string
		sync, roundTrip time.Duration
	}{
		{"Syncs150ms", 150 * ms, 0},
		// The rest run only at night.
		{"Syncs400ms", 400 * ms, 0},
		{"Syncs1s", sec, 0},
		{"RoundTrips280ms", 0, 280 * ms},
		{"RoundTrips700ms", 0, 700 * ms},
		{"RoundTrips1500ms", 0, 1500 * ms},
		{"Mixture", 280 * ms, 280 * ms},
	}
	for _, x := range cases[:harness.Scale(1, len(cases))] {
		t.Run(x.name, func(t *testing.T) {
			// With this many nodes, some hear of a death before their own probe fails.
			o := &nodetest.Options{Shards: 2, NoReplicas: 5, Config: harness.ReplaceAfter(time.Minute)}
			harness.Run(t, 10, o, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				for i := range c.Len() {
					c.Disk(i).Slow(x.sync)
					for k := range i {
						c.Delay(i, k, x.roundTrip/2, 0)
					}
				}
				defer impose(c, keepWriting)()
				time.Sleep(30 * sec)
				await := func(what string, ok func(*node.Node) bool) {
					t.Helper()
					began := time.Now()
					for _, n := range c.Nodes() {
						for ; !ok(n); time.Sleep(sec) {
							if time.Since(began) > 5*time.Minute {
								t.Fatalf("%s waited in vain for %s: %+v", n.Name(), what, n.Status())
							}
						}
					}
				}
				await("raised timeouts", func(n *node.Node) bool { return n.Status().Failover.Cause != "" })

				victim := c.AwaitOwner(1)
				id := c.Node(victim).ID()
				c.Kill(victim)
				await("the failure", func(n *node.Node) bool {
					return slices.ContainsFunc(slices.Collect(n.Members()), func(m node.Member) bool { return m.ID == id && m.State == node.MemberFailed })
				})
				settled := func(n *node.Node) bool {
					moves, err := n.Plan(t.Context())
					return err == nil && len(moves) == 0 && len(harness.Alive(n)) == c.Len()-1 &&
						!slices.ContainsFunc(n.Status().Shards, func(s node.ShardStatus) bool { return slices.Contains(s.Replicas, id) })
				}
				await("the replacement", settled)

				for _, i := range harness.Others(c, victim)[:harness.Scale(1, 5)] {
					c.Shutdown(i)
					c.Restart(i)
					await("the restart", settled)
				}
				if err := c.Node(c.AwaitOwner(1)).Drain(harness.Within(t, 5*time.Minute)); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// keepWriting writes to every shard, so that the nodes notice a slow disk.
func keepWriting(ctx context.Context, c *nodetest.Cluster) {
	every(ctx, sec, func(round int) {
		_, _ = c.Nodes()[0].ShardAt(1+round%2).Put(ctx, "k", nil, nil) // The node may be stopping.
	})
}
