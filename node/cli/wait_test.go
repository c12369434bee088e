//go:build integration

package cli

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// The command status names a node with a broken release, whichever node it asks. The command wait judges
// only the node that it asks, so that a script can roll back several nodes.
func TestWait_BrokenReleaseOnOtherNode(t *testing.T) {
	startSignalLoop()
	execute := func(t *testing.T, n *node.Node, args ...string) (string, error) {
		cmd := New(&Options{URL: "http://localhost", HTTP: &http.Client{Transport: inProcess{admin.Handler(n, nil)}}})
		var out strings.Builder
		cmd.SetArgs(args)
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		err := cmd.ExecuteContext(t.Context())
		return out.String(), err
	}
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		const reason = "node node-2 is not ready"
		work := func(ctx context.Context, _ node.Ownership) error {
			<-ctx.Done()
			return nil
		}
		for _, n := range c.Nodes() {
			go n.Own(t.Context(), nil, work) // Stops with the node.
		}
		time.Sleep(12 * time.Second) // The callbacks now count as working.
		c.Shutdown(2)
		c.Restart(2)
		go c.Node(2).Own(t.Context(), nil, func(context.Context, node.Ownership) error { return errors.New("wrong password") }) // Stops with the node.
		time.Sleep(5 * time.Second)
		for i, n := range c.Nodes() {
			if out, _ := execute(t, n, "status"); !strings.Contains(out, "Do not restart a running node now: "+reason) {
				t.Errorf("status of node %d: got %q, want %q", i, out, reason)
			}
			out, err := execute(t, n, "wait", "--timeout=3s")
			if isBroken := i == 2; (err != nil) != isBroken || !strings.Contains(out, "has not worked") {
				t.Errorf("wait for node %d: got %q, %v, want the reason, and a failure only on the broken node", i, out, err)
			}
			if i != 2 && !strings.Contains(out, reason) {
				t.Errorf("wait for node %d: got %q, want a note with %q", i, out, reason)
			}
		}
		c.Shutdown(2)
		c.Restart(2)
		go c.Node(2).Own(t.Context(), nil, work) // Stops with the node.
		if out, err := execute(t, c.Node(2), "wait", "--timeout=1m"); err != nil || strings.Contains(out, "needs attention") {
			t.Errorf("after the rollback: got %q, %v, want success without a note", out, err)
		}
	})
}

// The restart of a node may bring the fix for a stuck entity, but would lose the last valid value of a Live.
func TestWait_Findings(t *testing.T) {
	startSignalLoop()
	harness.Run(t, 1, &nodetest.Options{Shards: 1, Replicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		countOnce(t.Context(), n, "counters", "acme")
		time.Sleep(2 * time.Minute)
		wantOutput(t, n, "is stuck", "status")
		wantOutput(t, n, "Degraded: no node may fail", "wait", "--timeout=3s")

		if _, err := (node.Typed[int]{Shard: n.ShardAt(1)}).Live(t.Context(), "limit", 1); err != nil {
			t.Fatal(err)
		}
		harness.MustPut(t, n.ShardAt(1), "limit", "ten")
		time.Sleep(time.Second)
		wantOutput(t, n, "does not use it\n    Next: write a valid value", "status")
		wantOutput(t, n, `gave up waiting: the cluster is degraded: node node-0: the value of key "limit"`, "wait", "--timeout=3s")
	})
}

// A release breaks only the function of a scheduled loop, so its process is ready until the next round.
func TestWait_ReleaseFailsInNextRound(t *testing.T) {
	startSignalLoop()
	t.Run("Error", func(t *testing.T) { wantHaltAfterRound(t, errors.New("wrong password")) })
	t.Run("Later", func(t *testing.T) { wantHaltAfterRound(t, sweep.Later(time.Second, errors.New("no connection"))) })
}

// wantHaltAfterRound deploys a release whose Do returns the given result for every key.
func wantHaltAfterRound(t *testing.T, broken error) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		start := func(i int, result error) {
			l := sweep.Loop{Name: "invoices", Schedule: cron.Every(2 * time.Minute)}
			l.Keys = func(context.Context) (keys []string, _ error) {
				for i := range 20 {
					keys = append(keys, strconv.Itoa(i))
				}
				return keys, nil
			}
			l.Do = func(context.Context, sweep.Part, string) error { return result }
			go l.Run(t.Context(), c.Node(i)) // Stops with the node.
		}
		deploy := func(result error) {
			c.Shutdown(2)
			c.Restart(2)
			start(2, result)
			wantOutput(t, c.Node(2), "Healthy", "wait", "--timeout=20s")
		}
		for i := range 3 {
			start(i, nil)
		}
		time.Sleep(125 * time.Second)
		deploy(broken)
		c.Await("the node is unfit", func() bool { return c.Node(2).Unfit() == node.UnfitWork })
		wantHalt := func(detail string) {
			t.Helper()
			reason := `loop "invoices" has failed on this node, and ` + detail
			time.Sleep(time.Second)
			for _, n := range c.Nodes() {
				wantOutput(t, n, "Do not restart a running node now: node node-2 is not ready: "+reason, "status")
			}
			wantOutput(t, c.Node(2), "gave up waiting: "+reason, "wait", "--timeout=3s")
			wantOutput(t, c.Node(0), "1 node may fail", "wait", "--timeout=3s") // The rollback of a second node could go on.
		}
		wantHalt("works on other nodes")
		c.Await("a trial between rounds has seen no failure", func() bool { return c.Node(2).Unfit() == "" })
		wantHalt("has not worked here yet")
		deploy(nil)
		time.Sleep(time.Second)
		wantOutput(t, c.Node(0), "One node may be restarted now", "status")
	})
}

// A trial between rounds does test the listing, so the repair of a listing ends the wait before the next round.
func TestWait_ListingIsRepaired(t *testing.T) {
	startSignalLoop()
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		var lacksGrant atomic.Bool
		start := func(i int) {
			l := sweep.Loop{Name: "invoices", Schedule: cron.Daily(0, 1, time.UTC)}
			l.Keys = func(context.Context) ([]string, error) {
				if i == 2 && lacksGrant.Load() {
					return nil, errors.New("permission denied")
				}
				return strings.Split("abcdefghijklmnopqrstuvwxyz", ""), nil
			}
			l.Do = func(context.Context, sweep.Part, string) error { return nil }
			go l.Run(t.Context(), c.Node(i)) // Stops with the node.
		}
		for i := range 3 {
			start(i)
		}
		time.Sleep(65 * time.Second)
		lacksGrant.Store(true)
		c.Shutdown(2)
		c.Restart(2)
		start(2)
		c.Await("the node is unfit", func() bool { return c.Node(2).Unfit() == node.UnfitWork })
		lacksGrant.Store(false)
		c.Await("the node is fit", func() bool { return c.Node(2).Unfit() == "" })
		time.Sleep(time.Second)
		wantOutput(t, c.Node(2), "Healthy", "wait", "--timeout=20s")
	})
}
