//go:build integration

package recovery_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// Two ephemeral nodes of a shard crash 20 s apart, and no shard stops.
func TestEphemeral_TwoCrashes(t *testing.T) {
	for _, seed := range harness.Seeds(1, 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := &nodetest.Options{Shards: harness.Scale(2, 16), Config: ephemeral, Seed: seed}
			run(t, max(4, harness.Scale(4, 12)), o, func(t *testing.T, c *outage) {
				time.Sleep(5 * time.Minute) // The nodes are no longer recent.
				planner, _, err := c.node().Owner(t.Context(), 0)
				c.must(err)
				first := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.ID() == planner.ID })
				c.Isolate(first)
				c.Kill(first)
				began := time.Now()
				c.Await("voters in place of the lost node", func() bool {
					time.Sleep(time.Second)
					h, err := c.Nodes()[0].Health(t.Context())
					hasReplicas := func(m node.MemberHealth) bool { return m.ID == planner.ID && m.Replicas > 0 }
					return err == nil && h.FailureTolerance > 0 && !slices.ContainsFunc(h.Members, hasReplicas)
				})
				t.Logf("the replicas were rebuilt after %v", time.Since(began))
				if took := time.Since(began); took > 20*time.Second {
					t.Fatalf("the replicas were rebuilt after %v, want at most 20 s", took)
				}
				time.Sleep(20*time.Second - time.Since(began))
				c.kill(c.Replicas(1)[0])
				c.wantRecord("k")
			})
		})
	}
}

// The advice names the facts, new nodes become ready, and the last copy outlives a rollout.
func TestStoppedShard_SurvivesRollout(t *testing.T) {
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Ephemeral, c.ReplaceAfter = true, time.Minute }}
	run(t, 5, o, func(t *testing.T, c *outage) {
		for k := range 3 { // A transfer needs several pages.
			harness.MustPut(t, c.shard(), fmt.Sprint(k), strings.Repeat("x", 400_000))
		}
		c.writeTail("tail")
		c.kill(c.pair...)
		h, err := c.node().Health(t.Context())
		c.must(err)
		advice := strings.Join(h.Problems, "\n")
		facts := fmt.Sprintf("shard 1 (missing: nodes node-%d, node-%d; surviving copies: node", c.pair[0], c.pair[1])
		if !strings.Contains(advice, facts) || !strings.Contains(advice, "oarlock recover") || strings.Contains(advice, "stop all") {
			t.Errorf("got %q, want %q and the command", advice, facts)
		}
		old := append([]int{c.survivor}, c.others...)
		var added []int
		for range old {
			added = append(added, c.Add(func(cfg *node.Config) { cfg.Join = []string{c.Addr(old[0])} }))
		}
		for _, i := range added {
			for _, path := range []string{"/readyz", "/startupz"} {
				c.Await(path, func() bool {
					time.Sleep(time.Second)
					return harness.Probe(c.Node(i), path).Code == http.StatusOK
				})
			}
		}
		harness.Concurrently(len(old), func(k int) {
			harness.WantErr(t, "shutdown", c.Node(old[k]).Shutdown(harness.Within(t, time.Minute)), nil)
			c.Close(old[k])
		})
		if got := c.Replicas(1); len(got) > 0 {
			t.Errorf("got replicas on nodes %v, want only copies without a vote", got)
		}
		c.survivor = added[0]
		time.Sleep(3 * time.Second)
		c.recover(nil)
		c.wantRecord("tail")
	})
}

// A new node runs the tasks of working shards while the shard with the sets' definitions is stopped.
func TestStoppedShard_NewNodeRunsTasks(t *testing.T) {
	run(t, 5, &nodetest.Options{Shards: 4, Config: ephemeral}, func(t *testing.T, c *outage) {
		for i, n := range c.Nodes() {
			set, err := task.Open[int](t.Context(), n, "tenants", nil)
			c.must(err)
			for k := range 8 {
				c.must(set.Put(t.Context(), fmt.Sprint(i, k), k))
			}
		}
		replicas := c.Replicas(c.node().Shard(keyspace.TaskSets).ID())
		c.kill(replicas[1:]...)
		n := c.Node(c.Add(func(cfg *node.Config) { cfg.Join = []string{c.Addr(replicas[0])} }))
		set, err := task.Open[int](harness.Within(t, time.Minute), n, "tenants", nil)
		c.must(err)
		var ran atomic.Bool
		c.background(func(ctx context.Context) {
			_ = set.Run(ctx, func(ctx context.Context, _ *task.Task[int]) error {
				ran.Store(true)
				<-ctx.Done()
				return nil
			})
		})
		c.Await("a task on the new node", ran.Load)
	})
}

// A new node opens a known kind, with its placement only, while the shard with the kinds' placements is stopped.
func TestStoppedShard_NewNodeOpensEntities(t *testing.T) {
	run(t, 5, &nodetest.Options{Shards: 4, Config: ephemeral}, func(t *testing.T, c *outage) {
		workers, err := pool.Open(t.Context(), c.node(), "workers", 4)
		c.must(err)
		replicas := c.Replicas(c.node().Shard(keyspace.Kinds).ID())
		replicas = slices.DeleteFunc(replicas, func(i int) bool { return i == c.survivor })
		_, err = entity.Open[int](t.Context(), c.node(), "counters", nil)
		c.must(err)
		_, err = entity.Open[int](t.Context(), c.node(), "pooled", &entity.Options{Pool: workers})
		c.must(err)
		c.kill(replicas[:2]...)

		n := c.Node(c.Add(func(cfg *node.Config) { cfg.Join = []string{c.Addr(c.survivor)} }))
		for name, want := range map[string]error{"counters": nil, "pooled": entity.ErrMismatch, "unknown": context.DeadlineExceeded} {
			_, err := entity.Open[int](harness.Within(t, 30*time.Second), n, name, nil)
			harness.WantErr(t, name, err, want)
		}
	})
}
