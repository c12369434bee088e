//go:build integration

package sweep_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
)

// Two services run loops under the same names, and the second service starts later.
func TestLoop_Rivals(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		mail, err := pool.Open(t.Context(), c.Node(1), "mail", 1)
		if err != nil {
			t.Fatal(err)
		}
		rivals := []struct {
			loop     sweep.Loop
			declared string // empty if there must be no warning
		}{
			{sweep.Loop{Name: "same", Every: time.Hour, Concurrency: 1}, ""},
			{sweep.Loop{Name: "every", Every: 2 * time.Hour}, "Every 2h0m0s without a pool"},
			{sweep.Loop{Name: "offset", Every: time.Hour, Offset: time.Minute}, "Every 1h0m0s and Offset 1m0s without a pool"},
			{sweep.Loop{Name: "pool", Every: time.Hour, Pool: mail}, `Every 1h0m0s with the pool "mail"`},
			{sweep.Loop{Name: "schedule", Schedule: cron.Daily(2, 0, time.UTC)}, "a Schedule without a pool"},
		}
		start := func(ctx context.Context, n *node.Node, l sweep.Loop) {
			l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
			l.Do = func(context.Context, sweep.Part, string) error { return nil }
			go l.Run(ctx, n) // stops with ctx
		}
		wantWarnings := func(when string, isDue bool) {
			t.Helper()
			health, err := c.Node(1).Health(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range rivals {
				text := `loop "` + r.loop.Name + `" differs between nodes`
				want := isDue && r.declared != ""
				if want {
					text = "node-0: " + text + " (Every 1h0m0s without a pool here; " + r.declared + " on node-1)"
				}
				if got := slices.ContainsFunc(health.Warnings, func(w string) bool { return strings.Contains(w, text) }); got != want {
					t.Errorf("%s: the warnings %q contain %q: got %v, want %v", when, health.Warnings, text, got, want)
				}
			}
		}

		for _, r := range rivals {
			start(t.Context(), c.Node(0), sweep.Loop{Name: r.loop.Name, Every: time.Hour})
		}
		time.Sleep(time.Minute)
		second, stop := context.WithCancel(t.Context())
		defer stop()
		for _, r := range rivals {
			start(second, c.Node(1), r.loop)
		}
		time.Sleep(295 * time.Second)
		wantWarnings("during a rollout", false)
		time.Sleep(70 * time.Second)
		wantWarnings("after a rollout", true)
		stop()
		time.Sleep(70 * time.Second)
		wantWarnings("without the second service", false)
	})
}
