//go:build integration

package recovery_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func (c *outage) wantText(got string, parts ...string) {
	c.t.Helper()
	for _, want := range parts {
		if !strings.Contains(got, want) {
			c.t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}

// A plan gives the date of an old copy and says that its replica was replaced, also for a spare copy.
func TestPlanRecovery_DescribesOldCopy(t *testing.T) {
	run(t, 5, &nodetest.Options{Config: ephemeral}, func(t *testing.T, c *outage) {
		time.Sleep(3 * time.Second)
		written := time.Now().UTC().Format(time.RFC3339)
		harness.MustPut(t, c.shard(), "k", "v")
		c.kill(c.survivor)
		harness.AwaitReplicated(c.Cluster)
		time.Sleep(10 * time.Second)
		c.kill(c.Replicas(1)...)
		witness := slices.IndexFunc(harness.Others(c.Cluster), func(i int) bool { return c.Node(i) != nil })
		c.Restart(c.survivor)
		time.Sleep(15 * time.Second)
		check := func() {
			shards := c.plan(nil).Shards
			c.wantText(shards[len(shards)-1].MayBeLost, written, "was replaced")
		}
		check()
		c.kill(c.survivor)
		c.survivor = witness
		check()
	})
}

// A plan and the advice tell a lost node from a replacement with the same name.
func TestPlanRecovery_TellsNamesakesApart(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		lost := c.Node(c.pair[0])
		c.kill(c.pair...)
		added := c.Node(c.Add(func(cfg *node.Config) { cfg.Name = lost.Name() }))
		time.Sleep(5 * time.Second)
		plan := c.plan(nil)
		c.wantText(strings.Join(plan.Consequences, "\n"), lost.ID(), added.ID())
		if got := plan.Shards[1].MayBeLost; strings.Contains(got, "replaced") {
			t.Errorf("got %q, want no mention of a replaced replica", got)
		}
		h, err := c.node().Health(t.Context())
		c.must(err)
		c.wantText(strings.Join(h.Problems, "\n"), lost.Name()+" ("+lost.ID()[:8])
	})
}

// A plan of moves tells a lost node from a replacement with the same name.
func TestPlan_TellsNamesakesApart(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		lost := c.Node(c.pair[0])
		c.kill(c.pair[0])
		c.must(c.node().Remove(t.Context(), lost.ID()))
		added := c.Add(func(cfg *node.Config) { cfg.Name = lost.Name() })
		c.Disk(added).Slow(200 * time.Millisecond)
		operator := func(*http.Request) (admin.Access, error) {
			return admin.Access{Permissions: []admin.Permission{admin.PermStatus}}, nil
		}
		h := admin.Handler(c.node(), &admin.Options{Authorize: operator, NoGraphs: true})
		client := &admin.Client{URL: "http://node", HTTP: &http.Client{Transport: inMemory{h}}}
		c.Await("a move from the lost node to its namesake", harness.Throttle(func() bool {
			moves, err := client.Plan(t.Context())
			c.must(err)
			return slices.ContainsFunc(moves, func(m admin.Move) bool {
				return slices.Contains(m.From, lost.Name()+" ("+lost.ID()[:8]+")") && slices.Contains(m.To, lost.Name())
			})
		}))
	})
}

// Every node knows the backup's date and the held shards, even if it has joined or restarted since.
func TestStatus_AfterRecoveryFromBackup(t *testing.T) {
	run(t, 5, nil, func(t *testing.T, c *outage) {
		taken := time.Now()
		o := &node.RecoveryOptions{Backup: c.backup()}
		c.kill(c.Replicas(1)...)
		c.survivor = c.others[0]
		c.recover(o)
		c.addVia(c.survivor)
		c.Kill(c.survivor)
		c.Restart(c.survivor)
		for _, wantHeld := range []bool{true, false} {
			time.Sleep(6 * time.Second)
			for _, n := range c.Nodes() {
				got := n.Status().Recovered
				if !slices.ContainsFunc(got, func(x node.RecoveredShard) bool {
					fromBackup := x.From == "backup" && x.DataTime.Sub(taken).Abs() < time.Second
					return x.Shard == 1 && fromBackup && x.JobsHeld == wantHeld
				}) {
					t.Errorf("%s: got %+v, want shard 1 from a backup of %v, and held jobs: %v", n.Name(), got, taken, wantHeld)
				}
			}
			c.must(c.node().ResumeJobs(t.Context()))
		}
	})
}
