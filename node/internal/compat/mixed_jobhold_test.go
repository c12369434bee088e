//go:build integration

package compat_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A client of 0.5.0 knows nothing of a recovery. The recovered shard still holds its jobs, cron runs and
// alarms, and all of them run once jobs are resumed.
func TestMixed_JobHoldOfOldClient(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	ctx, old, c := t.Context(), rig.BuildRelease(t, "0.5.0"), rig.Stopped(t, 1)
	nodes := upgradeBesideClient(t, c, old, 3, 0)
	survivor := nodes[0]
	c.Must(0, protocol.Request{Op: "open-features"}) // The client is the only worker of the pool.
	c.Must(0, protocol.Request{Op: "job", Key: "monday", Value: "billed"})
	must(t, nodes[1].Close())
	// These writes need the survivor. The alarm fails until the account is thawed.
	c.Must(0, changeEntity(bank.InPool, "early", "", bank.Change{Alarm: time.Now(), Freeze: true}))
	must(t, nodes[2].Close())

	var plan node.RecoveryPlan
	c.Await("both shards can be recovered", func() bool {
		var err error
		plan, err = survivor.PlanRecovery(ctx, nil)
		return err == nil && len(plan.Shards) == 2
	})
	must(t, survivor.Recover(ctx, plan.Confirmation, nil))
	c.Await("the client serves its entities again", func() bool {
		return c.Do(0, changeEntity(bank.InPool, "late", "", bank.Change{Alarm: time.Now()})).Kind == ""
	})
	awaitAlarms := func(key string, least int) int { // The call also thaws the account.
		account := await(t, c, 0, "change-entity", bank.InPool+"/"+key, func(a bank.Account) bool { return len(a.Alarms) >= least })
		return len(account.Alarms)
	}
	awaitAlarms("early", 0)
	c.Must(0, protocol.Request{Op: "run-schedule", Key: "reports", Value: "@every 1s"})
	cronHasRun := func() bool {
		schedule, err := cron.Get(ctx, survivor, "reports")
		must(t, err)
		return schedule.Completed > 0
	}

	if r := c.Do(0, protocol.Request{Op: "job", Key: "tuesday", Value: "too early"}); r.Kind != protocol.Held {
		t.Errorf("a job during the hold: got %+v, want ErrHeld", r)
	}
	if r := c.Must(0, protocol.Request{Op: "job", Key: "monday", Value: "billed again"}); r.Value != "billed" {
		t.Errorf("a completed job during the hold: got %q, want its first result", r.Value)
	}
	await(t, c, 0, "schedule", "reports", func(s cron.Status) bool { return s.Overdue > 3*time.Second || s.Completed > 0 })
	if early, late := awaitAlarms("early", 0), awaitAlarms("late", 0); early+late > 0 {
		t.Errorf("during the hold, %d alarms from before the recovery and %d newer alarms ran", early, late)
	}
	if cronHasRun() {
		t.Error("a schedule ran during the hold")
	}

	must(t, survivor.ResumeJobs(ctx))
	if r := c.Must(0, protocol.Request{Op: "job", Key: "tuesday", Value: "billed"}); r.Value != "billed" {
		t.Errorf("a job after the hold: got %q, want the result of this run", r.Value)
	}
	awaitAlarms("early", 1)
	awaitAlarms("late", 1)
	c.Await("the schedule runs", cronHasRun)
}

// upgradeBesideClient returns nodes with one shard at the newest format. Node 0 of c is their client, and
// runs the old binary. That binary can join only before the format is raised. A clientTTL of zero
// selects the default.
func upgradeBesideClient(t *testing.T, c *rig.Cluster, old string, count int, clientTTL time.Duration) []*node.Node {
	nodes, configs := make([]*node.Node, count), make([]node.Config, count)
	open := func(i int) {
		n, err := node.Open(t.Context(), configs[i])
		must(t, err)
		t.Cleanup(func() { _ = n.Close() })
		nodes[i] = n
	}
	var addrs []string
	for i := range count {
		configs[i] = node.Config{
			Name: fmt.Sprint("new-", i), Dir: t.TempDir(), Bind: "127.0.0.1:0", Join: addrs,
			MaxFormat: 5, Bootstrap: count, Shards: 1, Logger: hclog.NewNullLogger(),
		}
		open(i)
		addrs = append(addrs, nodes[i].Addr())
	}
	c.Start(0, old, rig.Config{"NoReplicas": true, "Bootstrap": 0, "Shards": 0, "SessionTTL": clientTTL, "Join": addrs})
	c.AwaitReady()
	for i := range count {
		must(t, nodes[i].Ready(t.Context()))
		must(t, nodes[i].Close())
		configs[i].MaxFormat, configs[i].Bind = 0, addrs[i]
		open(i)
	}
	c.Await("the format is raised", func() bool { return nodes[0].ClusterFormat() > 5 })
	return nodes
}
