package node_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Probes distinguish a broken node from one that must be left alone. A lost quorum does not fail
// liveness. A node without a cluster, or one that lags, is not ready. When nodes start one after
// another, each becomes ready before there is a quorum.
func TestNode_Handler(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		for _, path := range []string{"/livez", "/readyz", "/status"} {
			harness.WantStatus(t, "healthy", n, path, http.StatusOK)
		}
		var status struct {
			ID    string `json:"id"`
			State string `json:"state"`
			Stats struct {
				Entries uint64 `json:"entries"`
			} `json:"stats"`
			Shards []struct {
				Shard int `json:"shard"`
			} `json:"shards"`
		}
		if err := json.Unmarshal(harness.Probe(n, "/status").Body.Bytes(), &status); err != nil {
			t.Fatal(err)
		}
		if status.ID != n.ID() || status.State != "running" || status.Stats.Entries == 0 || len(status.Shards) != 2 {
			t.Errorf("status: got %+v", status)
		}
		w := httptest.NewRecorder()
		n.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/livez", nil))
		if w.Code != http.StatusMethodNotAllowed {
			t.Errorf("POST: got %d", w.Code)
		}
		c.Kill(1)
		c.Kill(2)
		time.Sleep(30 * time.Second)
		for _, path := range []string{"/livez", "/readyz", "/status"} {
			harness.WantStatus(t, "without a majority", n, path, http.StatusOK)
		}
		c.Kill(0)
		c.Restart(0) // the first of three that are started one after the other
		harness.WantStatus(t, "restarted alone", c.Node(0), "/livez", http.StatusOK)
		harness.WantStatus(t, "restarted alone", c.Node(0), "/readyz", http.StatusServiceUnavailable)
		time.Sleep(15 * time.Second)
		harness.WantStatus(t, "alone for a while", c.Node(0), "/readyz", http.StatusOK)
		c.Restart(1)
		c.Restart(2)
		c.AwaitReady()
		for i := range 3 {
			harness.WantStatus(t, "all are back", c.Node(i), "/readyz", http.StatusOK)
		}
		closed := c.Node(0)
		c.Close(0)
		harness.WantStatus(t, "closed", closed, "/readyz", http.StatusServiceUnavailable)
	})
}

// A node without a cluster is live but not ready. A node without replicas is ready once it has
// joined.
func TestNode_Handler_Unready(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Bootstrap: 3})
		c.AwaitReady()
		lone := c.Add(func(cfg *node.Config) { cfg.Join = []string{"127.0.0.99:7400"} })
		c.Isolate(lone)
		time.Sleep(15 * time.Second)
		harness.WantStatus(t, "of no cluster", c.Node(lone), "/livez", http.StatusOK)
		harness.WantStatus(t, "of no cluster", c.Node(lone), "/readyz", http.StatusServiceUnavailable)
		c.Heal()
		remote := c.Add(nil)
		c.Await("a node without replicas to be ready", func() bool { return harness.Probe(c.Node(remote), "/readyz").Code == http.StatusOK })
	})
}

// A rollout that replaces disks continues only after the previous node's replicas were
// re-replicated, because the next node may hold one of the last two copies. A node that keeps its
// directory does not wait, nor does a newly bootstrapped cluster.
func TestNode_Handler_Startup(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.ReplaceAfter(30 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		ok := func(i int) bool { return harness.Probe(c.Node(i), "/startupz").Code == http.StatusOK }
		c.Await("the founders to have started", func() bool { return ok(0) && ok(1) && ok(2) })
		c.Shutdown(2)
		c.Restart(2)
		c.AwaitReady()
		if !ok(2) {
			t.Errorf("restarted: %s", harness.Probe(c.Node(2), "/startupz").Body)
		}
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		for i := range harness.UnderRace(3, 2) {
			c.Shutdown(i)
			c.Wipe(i)
			c.Restart(i)
			time.Sleep(20 * time.Second)
			c.Kill(i)
			c.Restart(i) // its directory is not new any more, and still it has nothing
			c.AwaitReady()
			if ok(i) {
				t.Errorf("node %d has started on a new disk, and the replicas of its old one were not made anew", i)
			}
			c.Await("the node to have started", harness.Throttle(func() bool { return ok(i) }))
		}
		if r, err := c.Node(0).ShardAt(1).Get(harness.Within(t, 20*time.Second), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("on new disks: got %q, %v, want v", r.Value, err)
		}
	})
}

// A bootstrap node that restarts in its directory passes the startup probe, even if it was never
// probed before and another node is away.
func TestNode_Handler_Startup_Founder(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Kill(2)
		c.Shutdown(0)
		c.Restart(0)
		c.AwaitReady()
		if w := harness.Probe(c.Node(0), "/startupz"); w.Code != http.StatusOK {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}

// A node with NoReplicas never blocks a rollout, whichever other nodes are away.
func TestNode_Handler_Startup_NoReplicas(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Kill(harness.Others(c, c.AwaitOwner(1))[0])
		i := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		if w := harness.Probe(c.Node(i), "/startupz"); w.Code != http.StatusOK {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}
