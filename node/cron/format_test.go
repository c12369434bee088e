package cron_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A caller stores only what release 0.2.0 knows until the cluster is at format 3, even if it has no
// replicas. The schedule continues across the raise.
func TestStoredFormat_FollowsTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hold := uint32(2)
		c := nodetest.New(t, 2, &nodetest.Options{NoReplicas: 1, Config: func(i int, c *node.Config) {
			if i == 0 {
				c.MaxFormat = hold
			}
		}})
		c.AwaitReady()
		schedule, err := cron.Parse("@every 2s", time.UTC)
		must(t, err)
		ctx, n, done := t.Context(), c.Node(1), make(chan error)
		go func() {
			done <- cron.Run(ctx, n, "s", schedule, nil, func(context.Context, cron.Job) error { return nil })
		}()
		t.Cleanup(func() { <-done })
		expect := func(completed int64, details bool) {
			t.Helper()
			c.Await("runs", func() bool {
				status, err := cron.Get(ctx, n, "s")
				return err == nil && status.Completed >= completed
			})
			for key, field := range map[string]string{"state": `"history"`, "clock/" + n.ID(): `"schedule"`} {
				record, err := n.Shard("s").Get(ctx, "oarlock/cron/s/"+key)
				if err != nil || strings.Contains(string(record.Value), field) != details {
					t.Errorf("got %s, %v, want %s present: %v", record.Value, err, field, details)
				}
			}
		}
		expect(2, false)
		c.Shutdown(0)
		hold = 0
		c.Restart(0)
		expect(8, true)
	})
}
