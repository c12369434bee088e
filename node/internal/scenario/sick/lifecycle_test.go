//go:build integration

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

// secret turns on TLS, whose handshakes take several round trips.
const secret = "0123456789abcdef0123456789abcdef"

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
			o := &nodetest.Options{Shards: 2, NoReplicas: 5, Secret: []byte(secret), Config: harness.ReplaceAfter(time.Minute)}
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
				await := func(what string, ok func(i int) bool) {
					t.Helper()
					began := time.Now()
					for i := range c.Len() {
						for n := c.Node(i); n != nil && !ok(i); time.Sleep(sec) {
							if time.Since(began) > 5*time.Minute {
								t.Fatalf("%s waited in vain for %s: %+v", n.Name(), what, n.Status())
							}
						}
					}
				}
				await("raised timeouts", func(i int) bool { return c.Node(i).Status().Failover.Cause != "" })

				victim := c.AwaitOwner(1)
				id := c.Node(victim).ID()
				c.Kill(victim)
				await("the failure", func(i int) bool {
					return slices.ContainsFunc(slices.Collect(c.Node(i).Members()), func(m node.Member) bool { return m.ID == id && m.State == node.MemberFailed })
				})
				settled := func(i int) bool {
					moves, err := c.Node(i).Plan(t.Context())
					return err == nil && len(moves) == 0 && len(harness.Alive(c.Node(i))) == c.Len()-1 && !harness.HasReplicas(c, i, id)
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

// A new replica drops the answer to its read until its state names the leader. The move must not then
// wait for a whole raised timeout.
func TestSlowCluster_PromotesPromptly(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 2, Env: harness.ShortLogs}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		harness.Fill(t, c.Node(0).ShardAt(1), 300)
		end := impose(c, stalls(4*sec, 10*sec), keepWriting)
		time.Sleep(45 * sec)
		end()
		time.Sleep(30 * sec)
		if got := c.Node(0).Status().Failover; got.ElectionTimeout < 10*sec {
			t.Fatalf("got %+v, want an election timeout of at least 10 s", got)
		}
		replicas := c.Replicas(1)
		c.Disk(harness.Others(c, replicas...)[0]).Slow(100 * ms)
		leaver := slices.DeleteFunc(replicas, func(i int) bool { return i == c.Owner(0) || i == c.Owner(1) })[0]
		began := time.Now()
		if err := c.Node(leaver).Drain(t.Context()); err != nil || time.Since(began) > 15*sec {
			t.Errorf("got %v after %v, want a drain within 15 s", err, time.Since(began))
		}
	})
}

// A copy of a running node's directory is refused although the original answers slowly.
func TestSlowCluster_RefusesCopy(t *testing.T) {
	for name, key := range map[string][]byte{"Plain": nil, "Encrypted": []byte(secret)} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 1, &nodetest.Options{Secret: key, Delay: 200 * ms}, func(t *testing.T, c *nodetest.Cluster) {
				copied := c.Clone(0)
				c.MayFail(copied)
				harness.WantErr(t, "open the copy", c.TryRestart(copied), node.ErrDirLocked)
				harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
			})
		})
	}
}
