package admin_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// wantOverview checks which texts the overview has.
func (s *site) wantOverview(want, notWant []string) {
	s.t.Helper()
	page := s.want("GET ui/overview", "", 200, "").body
	for _, text := range slices.Concat(want, notWant) {
		if got := strings.Contains(page, text); got != slices.Contains(want, text) {
			s.t.Errorf("got %q in the overview: %v, want %v", text, got, !got)
		}
	}
}

// The dashboard and the status promise a rebuild only if some node can take the replicas.
func TestDashboard_NodeIsDown(t *testing.T) {
	const promise, cure = "are rebuilt after", "If it cannot return, add a node"
	for name, tt := range map[string]struct {
		nodes, clients int
		want, notWant  string
	}{
		"NoSpareNode": {nodes: 3, want: cure, notWant: promise},
		"OnlyAClient": {nodes: 4, clients: 1, want: cure, notWant: promise},
		"SpareNode":   {nodes: 4, want: promise, notWant: cure},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, tt.nodes, &nodetest.Options{Shards: 2, NoReplicas: tt.clients}, func(t *testing.T, c *nodetest.Cluster) {
				victim := c.AwaitOwner(1)
				s := serve(t, c.Node((victim+1)%3), tokens())
				c.Kill(victim)
				time.Sleep(20 * time.Second)
				s.wantOverview([]string{tt.want}, []string{tt.notWant})
				problems := must(s.Status(t.Context())).Problems
				if strings.Contains(strings.Join(problems, "\n"), cure) != (tt.want == cure) {
					t.Errorf("got the problems %q, want the cure only without a spare node", problems)
				}
				if got := must(c.Node((victim + 1) % 3).Health(t.Context())).Problems; !slices.Equal(got, problems) {
					t.Errorf("got %q from Health, want the problems of the status, %q", got, problems)
				}
			})
		})
	}
}

// Without any quorum, the dashboard says that all shards have stopped, and the cure precedes the shards.
func TestDashboard_AllShardsAreDown(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 9}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		c.Kill(1)
		c.Kill(2)
		time.Sleep(20 * time.Second)
		s.wantOverview(
			[]string{"All shards have stopped", "<li>start or reconnect the missing nodes", "shards 1-9 and the system shard", "9 shards and the system shard"},
			[]string{"Some calls", "shard 2, shard 3", "10 shards", "10 replicas", "rebuilt", "add a node"})
	})
}

// A shard without a quorum is not rebuilt, even beside a spare node.
func TestDashboard_OneShardIsDown(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2, Replicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		survivor := c.AwaitOwner(2)
		s := serve(t, c.Node(survivor), tokens())
		c.Kill(1 - survivor)
		c.Await("a stopped shard", func() bool { return must(s.Status(t.Context())).Verdict == node.VerdictUnavailable })
		time.Sleep(20 * time.Second)
		s.wantOverview([]string{"Calls to 1 of 2 shards fail"}, []string{"All shards", "rebuilt", "add a node"})
	})
}

// Every count of shards or replicas names the system shard apart.
func TestDashboard_SystemShardIsCountedApart(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		s.wantOverview([]string{"owns 2 + system", "stores 2 + system", "2<small> + system"}, []string{"3 replicas", "shard 0", "shards 0"})
		if page := s.want("GET ui/nodes", "", 200, "").body; strings.Count(page, ">2<small>and the system shard") != 2 {
			t.Errorf("got %s, want 2 owned shards and 2 replicas, each beside the system shard", page)
		}
	})
}
