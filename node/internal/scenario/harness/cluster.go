package harness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Inspect returns the inspector of n.
func Inspect(n *node.Node) env.Inspector { return env.InspectorOf(n) }

// Alive returns the UUIDs of the members that n considers alive.
func Alive(n *node.Node) (ids []string) {
	for m := range n.Members() {
		if m.State == node.MemberAlive {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Others returns the indexes of all nodes except the given ones.
func Others(c *nodetest.Cluster, but ...int) []int {
	var all []int
next:
	for i := range c.Len() {
		for _, b := range but {
			if i == b {
				continue next
			}
		}
		all = append(all, i)
	}
	return all
}

// AddClient adds a node without replicas, waits until it is ready, and returns its index.
func AddClient(c *nodetest.Cluster) int {
	i := c.Add(func(c *node.Config) { c.NoReplicas = true })
	c.AwaitReady()
	return i
}

// Total sums a counter over all running nodes.
func Total(c *nodetest.Cluster, f func(node.Stats) uint64) (n uint64) {
	for _, x := range c.Nodes() {
		n += f(x.Stats())
	}
	return n
}

// SessionsExpired selects Stats.SessionsExpired for Total.
func SessionsExpired(s node.Stats) uint64 { return s.SessionsExpired }

// ReplicaSets formats the replica sets of all shards as n sees them.
func ReplicaSets(n *node.Node) string {
	s := ""
	for _, sh := range n.Status().Shards {
		s += fmt.Sprintln(sh.Shard, sh.Replicas)
	}
	return s
}

// ReplicasOf returns the nodes that have a replica of the shard, as node i sees it.
func ReplicasOf(c *nodetest.Cluster, i, shard int) []string {
	return c.Node(i).Status().Shards[shard].Replicas
}

// HasReplicas reports whether, as node i sees it, any shard has a replica on the node id.
func HasReplicas(c *nodetest.Cluster, i int, id string) bool {
	return slices.ContainsFunc(c.Node(i).Status().Shards, func(s node.ShardStatus) bool { return slices.Contains(s.Replicas, id) })
}

// AwaitReplicated waits until every shard has at least three replicas, all on running nodes and
// caught up.
func AwaitReplicated(c *nodetest.Cluster) {
	c.Await("sound replicas of each shard", Throttle(func() bool {
		up := map[string]bool{}
		for _, n := range c.Nodes() {
			up[n.ID()] = true
		}
		for _, n := range c.Nodes() {
			for _, s := range n.Status().Shards {
				if len(s.Replicas) < 3 || slices.ContainsFunc(s.Replicas, func(id string) bool { return !up[id] }) {
					return false
				}
			}
			if moves, err := n.Plan(context.Background()); err != nil || len(moves) > 0 {
				return false
			}
		}
		return true
	}))
	c.AwaitReady()
}

// WantDrainError checks that draining node i times out after d with an error that contains why.
func WantDrainError(t *testing.T, c *nodetest.Cluster, i int, d time.Duration, why string) {
	t.Helper()
	if err := c.Node(i).Drain(Within(t, d)); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), why) {
		t.Errorf("drain node %d: got %v, want one with %q", i, err, why)
	}
}

// RunWithSpare runs f with four nodes. Node here has no replica of shard 1, and gets one 10 s after
// the test kills node victim.
func RunWithSpare(t *testing.T, f func(t *testing.T, c *nodetest.Cluster, owner, here, victim int)) {
	t.Helper()
	Run(t, 4, &nodetest.Options{Config: ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		here, victim := -1, -1
		for i, n := range c.Nodes() {
			switch has := func(shard int) bool { return slices.Contains(ReplicasOf(c, owner, shard), n.ID()) }; {
			case !has(1):
				here = i
			case !has(0): // the system shard needs its quorum to assign the new replica
				victim = i
			}
		}
		if here < 0 || victim < 0 || victim == owner {
			t.Fatalf("owner %d, without a replica %d, to be killed %d: the trace cannot be taken", owner, here, victim)
		}
		f(t, c, owner, here, victim)
	})
}

// Probe sends a GET request for path to the Handler of n.
func Probe(n *node.Node, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	n.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

// WantStatus checks that a probe of path returns the wanted status code in time.
func WantStatus(t *testing.T, what string, n *node.Node, path string, want int) {
	t.Helper()
	began := time.Now()
	w := Probe(n, path)
	if w.Code != want {
		t.Errorf("%s: %s: got %d %q, want %d", what, path, w.Code, strings.TrimSpace(w.Body.String()), want)
	}
	if took := time.Since(began); took > 900*time.Millisecond { // probes have a second by default
		t.Errorf("%s: %s took %v", what, path, took)
	}
}
