//go:build integration

package cluster_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A volume with few inodes counts as nearly full, and peers name the cause. A volume without a limit
// reports zeros, and is fine.
func TestHealth_FewInodes(t *testing.T) {
	var used atomic.Uint64
	o := &nodetest.Options{Env: func(i int, e *env.Env) {
		if i == 2 {
			e.CountInodes = func(string) (free, total uint64) { return 10_000 - used.Load(), 10_000 }
		}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		awaitVerdict(t, c, c.Node(0), node.VerdictHealthy)
		used.Store(9_600)
		time.Sleep(3 * time.Second)
		h := mustHealth(t, c.Node(0))
		if h.Verdict != node.VerdictDegraded || !h.Members[2].DiskLow || !mentions(h.Problems, "node node-2: the disk is nearly out of inodes") {
			t.Errorf("got %s and %q, want degraded by the inodes of node-2", h.Verdict, h.Problems)
		}
		used.Store(0)
		awaitVerdict(t, c, c.Node(0), node.VerdictHealthy)
	})
}

// A cluster that began in one zone survives that zone once two others have a node each. Until then,
// Health warns.
func TestZones_LargestIsLost(t *testing.T) {
	o := &nodetest.Options{Shards: 2, Config: func(i int, c *node.Config) {
		c.Zone, c.ReplaceAfter = "aaabcb"[i:i+1], 20*time.Second
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for _, wantWarning := range []bool{true, false} {
			c.Add(nil)
			c.AwaitSettled()
			time.Sleep(2 * time.Second)
			if h := mustHealth(t, c.Node(0)); mentions(h.Warnings, `zone "a" holds a majority`) != wantWarning {
				t.Fatalf("%d nodes: got %q, want a warning: %v", c.Len(), h.Warnings, wantWarning)
			}
		}
		for i := range 3 {
			c.Kill(i)
		}
		n := c.Node(c.Add(nil))
		time.Sleep(20 * time.Second)
		awaitVerdict(t, c, n, node.VerdictHealthy)
	})
}

// New nodes that a survivor draws into a cluster without data say what to do, and that advice works.
func TestHealth_LostCluster(t *testing.T) {
	for name, lost := range map[string]int{"ClientStays": 3, "OneReplicaStays": 2} {
		t.Run(name, func(t *testing.T) {
			var log harness.Log
			o := &nodetest.Options{NoReplicas: 1, Config: func(_ int, c *node.Config) {
				c.Ephemeral, c.Logger = !c.NoReplicas, log.Logger(hclog.Error)
			}}
			harness.Run(t, 4, o, func(t *testing.T, c *nodetest.Cluster) {
				destroy := func(count int) {
					for i := range count {
						c.Kill(i)
					}
					for i := range count {
						c.Wipe(i)
					}
					time.Sleep(20 * time.Second)
				}
				c.AwaitSettled()
				file, _ := mustBackup(t, c.Node(3), nil)
				destroy(lost)
				for i := range lost {
					c.Restart(i)
				}
				time.Sleep(15 * time.Second)
				advice := "stop all members together, including clients (nodes node-0, node-1, node-2, node-3)"
				if lost < 3 {
					advice = "surviving copies: node"
				}
				for _, n := range c.Nodes() {
					if h := mustHealth(t, n); h.Verdict != node.VerdictUnavailable || !mentions(h.Problems, advice) {
						t.Errorf("%s: got %s and %q, want unavailable and the advice", n.Name(), h.Verdict, h.Problems)
					}
				}
				if err := c.Node(0).Ready(harness.Within(t, time.Second)); err == nil || !strings.Contains(err.Error(), advice) {
					t.Errorf("Ready: got %v, want the advice", err)
				}
				log.Want(t, advice)
				destroy(4)
				c.Restore(0, readers(file)...)
				c.Restart(0)
				c.Restart(3)
				awaitVerdict(t, c, c.Node(3), node.VerdictHealthy)
			})
		})
	}
}
