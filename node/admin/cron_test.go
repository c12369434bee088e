package admin_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A schedule is failing in the JSON and on the page, although MaxFailures has skipped each failed due time.
func TestSchedules_FailingAfterSkips(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		o := &cron.Options{Logger: slog.New(slog.DiscardHandler), Start: time.Now().Add(-14 * time.Hour), MaxFailures: 1}
		fail := func(context.Context, cron.Job) error { return errors.New("no database") }
		go cron.Run(t.Context(), c.Node(0), "hourly", cron.Every(time.Hour), o, fail) // Stops with the test.
		time.Sleep(30 * time.Second)
		s.want("GET ui/cron", "", 200, "0 completed, 14 skipped")
		s.want("GET ui/cron", "", 200, `<span class="tag unavailable">failing</span>`)
		s.want("GET v1/schedules", "", 200, `"state":"failing"`)
	})
}
