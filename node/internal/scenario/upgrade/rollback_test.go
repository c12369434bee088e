//go:build integration

package upgrade_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Any start of an older binary begins the wait again. A binary of format 6 stores nothing about the wait.
func TestRollback_RestartsTheWait(t *testing.T) {
	for name, test := range map[string]struct {
		nodes      int
		startOlder func(c cluster)
	}{
		"SingleNode": {1, func(c cluster) {
			c.roll(6, 0)
			c.roll(7, 0, 0)
		}},
		"LongRun": {3, func(c cluster) {
			i := c.follower()
			c.roll(6, i)
			time.Sleep(wait / 2)
			c.wantRemaining(wait, wait)
			c.roll(7, i)
		}},
		"Unwitnessed": {3, func(c cluster) {
			i := c.follower()
			c.Shutdown(i)
			c.Isolate(i)
			c.start(6, i)
			c.Close(i)
			c.Heal()
			time.Sleep(wait/2 + slack)
			c.start(7, i)
		}},
		"BriefNewNode": {3, func(c cluster) {
			i := c.Add(nil)
			time.Sleep(time.Second)
			c.Kill(i)
		}},
		"NewNodeThatNeverAnswers": {3, func(c cluster) {
			owner := slices.IndexFunc(c.Nodes(), ownsSystemShard)
			i := c.Add(nil)
			c.Reject(i, owner)
			time.Sleep(2 * time.Second)
			c.Kill(i)
		}},
		// This node keeps running, but holds nothing.
		"DrainedNewNode": {3, func(c cluster) { c.must(c.Node(c.Add(nil)).Drain(c.t.Context())) }},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, test.nodes, nodetest.Options{}, func(_ *testing.T, c cluster) {
				c.roll(7, harness.Others(c.Cluster)...)
				time.Sleep(wait / 2)
				test.startOlder(c)
				c.wantRise(7, wait)
			})
		})
	}
}

// A rollback may replace the nodes, as a Deployment does. The older nodes become ready and get replicas.
func TestRollback_ByReplacement(t *testing.T) {
	run(t, 3, nodetest.Options{UpgradeWait: time.Hour}, func(t *testing.T, c cluster) {
		c.roll(7, 0, 1, 2)
		time.Sleep(slack)
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		for i := range 3 {
			older := c.Add(nil)
			c.AwaitReady()
			harness.WantStatus(t, "an older binary", c.Node(older), "/readyz", http.StatusOK)
			c.must(c.Node(i).Drain(harness.Within(t, 5*time.Minute)))
			c.Shutdown(i)
		}
		if !harness.Has(t, c.Node(3).ShardAt(1), "k") {
			t.Error("the rollback has lost a record")
		}
	})
}
