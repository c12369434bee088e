//go:build integration

package cluster_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func mustSetReplicas(t *testing.T, n *node.Node, replicas int) {
	t.Helper()
	if err := n.SetReplicas(t.Context(), replicas); err != nil {
		t.Fatal(err)
	}
}

// Shards grow and shrink under writes, without a failed write, a lost write or a warning.
func TestSetReplicas_UpAndDown(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{Shards: 2, NoReplicas: 1, Config: func(_ int, c *node.Config) {
		c.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: io.MultiWriter(&log, t.Output())})
		c.ReplaceAfter = time.Minute
	}}
	harness.Run(t, 6, o, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		client, writes, warnings := c.Node(5), 0, log.Count("\n")
		for _, replicas := range []int{5, 1, 3} {
			mustSetReplicas(t, client, replicas)
			c.Await(fmt.Sprint(replicas, " replicas"), func() bool {
				harness.MustPut(t, client.ShardAt(1), fmt.Sprint(writes), "v")
				writes++
				time.Sleep(200 * time.Millisecond)
				h := mustHealth(t, c.Node(0))
				differs := func(s node.ShardHealth) bool { return len(s.Replicas) != replicas }
				return h.Replicas == replicas && h.FailureTolerance == replicas/2 && !slices.ContainsFunc(h.Shards[1:], differs)
			})
			c.AwaitSettled()
		}
		for k := range writes {
			if !harness.Has(t, client.ShardAt(1), fmt.Sprint(k)) {
				t.Errorf("write %d is lost", k)
			}
		}
		if got := log.Count("\n") - warnings; got > 0 {
			t.Errorf("got %d warnings, want none", got)
		}
	})
}

// The new value outlasts restarts, whichever value a Config names, and reaches backups and restores.
func TestSetReplicas_IsKept(t *testing.T) {
	configured, disks := []int{3, 3, 3, 3, 5}, map[int]vfs.FS{}
	o := &nodetest.Options{
		Config: func(i int, c *node.Config) { c.Replicas, c.Bootstrap = configured[i], configured[i] },
		Env:    func(i int, e *env.Env) { disks[i] = e.FS },
	}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		c.Kill(2) // This node misses the change.
		mustSetReplicas(t, c.Node(0), 5)
		if h := mustHealth(t, c.Node(0)); !mentions(h.Warnings, "fewer than 5 replicas: add nodes") {
			t.Errorf("got %q, want a request for nodes", h.Warnings)
		}
		c.Kill(0)
		c.Kill(1)
		configured[0] = 5
		for i := range 3 {
			c.Restart(i)
		}
		c.AwaitReady()
		time.Sleep(time.Second)
		c.Add(nil)
		c.Add(nil)
		c.AwaitSettled()
		for _, n := range c.Nodes() {
			if h := mustHealth(t, n); h.Replicas != 5 || h.FailureTolerance != 2 {
				t.Errorf("%s: got %d replicas and tolerance %d, want 5 and 2", n.Name(), h.Replicas, h.FailureTolerance)
			}
		}

		file, _ := mustBackup(t, c.Node(3), nil)
		for i := range 5 {
			c.Close(i)
		}
		if info, err := node.Salvage(on(t, disks[2]), dataDir, new(bytes.Buffer)); err != nil || info.Replicas != 5 {
			t.Errorf("salvage: got %d replicas and %v, want 5", info.Replicas, err)
		}
		c.Restore(1, bytes.NewReader(file))
		c.Restart(1) // Its Config still names 3.
		c.AwaitReady()
		if got := mustHealth(t, c.Node(1)).Replicas; got != 5 {
			t.Errorf("after the restore: got %d replicas, want 5", got)
		}
	})
}

// A shard that shrinks keeps a replica that follows the log, even if its preferred owner lags.
func TestSetReplicas_DropsLaggingReplicas(t *testing.T) {
	var wall firewall
	harness.Run(t, 3, &nodetest.Options{Shards: 2, Env: wall.install}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		victim := c.Addr(2)
		wall.isolate(victim)
		defer wall.block(nil)
		time.Sleep(15 * time.Second)
		mustSetReplicas(t, c.Node(0), 1)
		awaitVerdict(t, c, c.Node(0), node.VerdictHealthy)
	})
}

// Bad numbers are refused.
func TestSetReplicas_Refusals(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitReady()
		n := c.Node(1)
		for _, bad := range []int{-1, 0, 2, 9} {
			wantError(t, fmt.Sprint(bad), n.SetReplicas(t.Context(), bad), node.ErrInvalid, "use 1, 3, 5 or 7")
		}
		mustSetReplicas(t, n, 5)
	})
}
