//go:build integration

package admin_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An operator finds a stuck lock and frees it, and manages jobs and schedules.
func TestClient_LocksJobsAndSchedules(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx, where := serve(t, c.Node(0), tokens()), t.Context(), admin.Where{ShardKey: "any"}
		stuck := harness.MustLock(t, c.Node(1).ShardAt(1), "stuck")
		harness.MustLock(t, c.Node(1).ShardAt(1), "idle")
		granted := make(chan *node.Lock)
		go func() { granted <- must(c.Node(2).ShardAt(1).Lock(ctx, "stuck", nil)) }()
		time.Sleep(3 * time.Second)

		found := must(s.Locks(ctx, admin.Query{Waiting: true})).Items
		if len(found) != 1 || found[0].Holders[0].Node != "node-1" || found[0].Holders[0].Age < 2 || found[0].Waiters[0].Node != "node-2" {
			t.Fatalf("got %+v, want the lock that node-1 holds and node-2 awaits", found)
		}
		if got := must(s.LockSummary(ctx)); got.Locks != 2 || got.Waiters != 1 || got.ByNode["node-1"] != 2 || got.MostWaiters[0].Name != "stuck" {
			t.Errorf("summary: got %+v, want 2 locks of node-1 and 1 waiter", got)
		}
		check(s.RequestRevoke(ctx, where, "stuck"))
		<-stuck.Revoked()
		harness.WantErr(t, "release without a shard", s.ForceRelease(ctx, admin.Where{}, "stuck", stuck.Token()), node.ErrInvalid)
		check(s.ForceRelease(ctx, where, "stuck", found[0].Holders[0].Token))
		next := <-granted
		harness.WantErr(t, "release with the old token", s.ForceRelease(ctx, where, "stuck", stuck.Token()), node.ErrNotHeld)
		check(next.Check())

		harness.MustRun(t, c.Node(1).ShardAt(1), "job", nil)
		check(s.ForgetJob(ctx, where, "job"))
		harness.WantErr(t, "forget twice", s.ForgetJob(ctx, where, "job"), node.ErrNotFound)

		running, stop := context.WithCancel(ctx)
		go cron.Run(running, c.Node(1), "billing", cron.Every(240*time.Hour), nil, func(context.Context, cron.Job) error { return nil })
		schedule := func() admin.Schedule { return append(must(s.Schedules(ctx)).Items, admin.Schedule{})[0] }
		c.Await("the schedule is listed", func() bool { return schedule().Nodes == 1 })
		check(s.PauseSchedule(ctx, "billing"))
		harness.WantErr(t, "trigger while paused", s.TriggerSchedule(ctx, "billing"), node.ErrConflict)
		check(s.ResumeSchedule(ctx, "billing"))
		check(s.TriggerSchedule(ctx, "billing"))
		c.Await("the run has completed", func() bool { return schedule().Completed == 1 })
		harness.WantErr(t, "delete while it runs", s.DeleteSchedule(ctx, "billing"), node.ErrHeld)
		stop()
		c.Await("the schedule is deleted", func() bool { return s.DeleteSchedule(ctx, "billing") == nil })
	})
}
