//go:build integration

package recovery_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
	"github.com/oarlock/oarlock/node/nodetest"
)

// No due time completes twice, although a process that missed some runs stores the schedule first.
func TestRecover_ScheduleKeepsLatestProgress(t *testing.T) {
	run(t, 7, &nodetest.Options{NoReplicas: 2}, func(t *testing.T, c *outage) {
		const outdated, informed = 5, 6
		s := c.beginSetback("empty")
		var completed sync.Map
		o := &cron.Options{Start: time.Now(), Logger: slog.New(slog.DiscardHandler), AfterAttempt: func(job cron.Job, err error) {
			if err != nil {
				return
			}
			if _, again := completed.LoadOrStore(job.Due.Unix(), nil); again {
				t.Errorf("the due time %v has completed twice", job.Due)
			}
		}}
		for _, i := range []int{outdated, informed} {
			c.serve("cron.Run", func(ctx context.Context) error {
				return cron.Run(ctx, c.Node(i), "billing", cron.Every(10*time.Second), o, func(context.Context, cron.Job) error { return nil })
			})
		}
		awaitRuns := func(count int64) {
			c.Await(fmt.Sprint(count, " runs"), func() bool {
				status, _ := cron.Get(t.Context(), c.Node(informed), "billing") // An error has no runs.
				return status.Completed >= count
			})
			time.Sleep(time.Second)
		}
		awaitRuns(1)
		c.Isolate(outdated)
		awaitRuns(3)
		s.stopShard()
		c.Heal()
		c.Isolate(informed)
		time.Sleep(10 * time.Second)
		s.recoverShard()
		c.Heal()
		time.Sleep(15 * time.Second)
		c.must(c.node().ResumeJobs(t.Context()))
		awaitRuns(5)
	})
}

// A new process waits for a worker that needs seconds to store its pool again.
func TestRecover_NewProcessWaitsForSlowWorker(t *testing.T) {
	run(t, 6, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *outage) {
		const slow = 5
		s, worker := c.beginSetback("empty"), c.Node(slow)
		keeper := &definitions.Keeper{Node: worker, Shard: worker.ShardAt(1), Key: "oarlock/pool/workers/definition"}
		keeper.Assume([]byte(`{"initial":3,"partitions":6}`))
		t.Cleanup(keeper.Register())
		s.stopShard()
		c.recover(s.options)
		for _, i := range harness.Others(c.Cluster, slow) {
			c.Delay(slow, i, 400*time.Millisecond, 0)
		}
		if got := c.openPool(c.node(), "workers", 6).InitialPartitions(); got != 3 {
			t.Errorf("got a second pool with %d initial partitions, want 3", got)
		}
	})
}
