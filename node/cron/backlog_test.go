//go:build integration

package cron_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The log and Health report a schedule whose backlog grows, until it has caught up or is paused. They never
// blame clocks that agree.
func TestRun_Backlog(t *testing.T) {
	const every = 10 * time.Second
	// pattern returns the durations of successive runs, of which the last repeats.
	pattern := func(seconds ...time.Duration) func(int) time.Duration {
		return func(run int) time.Duration { return seconds[min(run, len(seconds)-1)] * time.Second }
	}
	for _, tc := range []struct {
		name                   string
		nodes, maxCatchUp      int
		missed                 time.Duration
		takes                  func(run int) time.Duration
		wantLogged, wantHealth bool
	}{
		{name: "Slow", nodes: 3, takes: pattern(70), wantLogged: true, wantHealth: true},
		{name: "SlightlySlow", nodes: 1, takes: pattern(15), wantLogged: true, wantHealth: true},
		{name: "SlowOnAverage", nodes: 1, takes: func(run int) time.Duration { return time.Duration(run%2) * 4 * every }, wantLogged: true, wantHealth: true},
		{name: "Recovers", nodes: 1, takes: pattern(50, 50, 0), wantLogged: true},
		{name: "MaxCatchUp", nodes: 3, maxCatchUp: 1, takes: pattern(90)},
		{name: "CatchUp", nodes: 1, missed: time.Hour, takes: pattern(9)},
		{name: "OneSlowRun", nodes: 1, takes: pattern(1, 150, 8)},
		{name: "SlowForAMoment", nodes: 1, takes: pattern(15, 15, 15, 1)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			harness.Run(t, tc.nodes, nil, func(t *testing.T, c *nodetest.Cluster) {
				var (
					log  harness.Log
					runs atomic.Int32
				)
				o := &cron.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), MaxCatchUp: tc.maxCatchUp, Start: time.Now().Add(-tc.missed)}
				for _, n := range c.Nodes() {
					// Stops with the test.
					go cron.Run(t.Context(), n, "import", cron.Every(every), o, func(ctx context.Context, _ cron.Job) error {
						syncx.Sleep(ctx, tc.takes(int(runs.Add(1)-1)))
						return ctx.Err()
					})
				}
				time.Sleep(4 * time.Minute)
				wantLines := 0
				if tc.wantLogged {
					wantLines = tc.nodes
				}
				if log.Count("falls behind") != wantLines || log.Count("have not confirmed") > 0 {
					t.Errorf("got the log %q, want %d lines about a backlog and none about clocks", log.String(), wantLines)
				}
				got := harness.Warnings(t, c.Node(0))
				if reported := strings.Contains(got, `"import" falls behind`) && strings.Contains(got, "MaxCatchUp"); reported != tc.wantHealth {
					t.Errorf("got the warnings %q, want one about a backlog: %v", got, tc.wantHealth)
				}
				harness.WantErr(t, "Pause", cron.Pause(t.Context(), c.Node(0), "import"), nil)
				time.Sleep(3 * time.Second)
				if got := harness.Warnings(t, c.Node(0)); strings.Contains(got, "falls behind") {
					t.Errorf("got the warnings %q for a paused schedule, want none about a backlog", got)
				}
			})
		})
	}
}

// A node whose clock is ahead still says that the other clocks have not confirmed a run.
func TestRun_ClockAheadIsLogged(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var log harness.Log
		for i, n := range c.Nodes() {
			o := &cron.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Start: time.Now()}
			if i == 0 {
				o = cron.WithClock(*o, func() time.Time { return time.Now().Add(48 * time.Hour) }, time.Minute)
			}
			go cron.Run(t.Context(), n, "daily", cron.Every(24*time.Hour), o, func(context.Context, cron.Job) error { return nil }) // Stops with the test.
		}
		time.Sleep(150 * time.Second)
		if got := log.Count("have not confirmed"); got != 1 {
			t.Errorf("got the log %q, want one line about the clocks", log.String())
		}
	})
}
