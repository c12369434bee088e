//go:build integration

package sweep_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
)

// A rival that often fails to answer is still reported.
func TestLoop_SilentRival(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		var questions atomic.Int32
		_, err := c.Node(1).Answer(loops.DeclarationTopic("billing"), func(context.Context, string, []byte) ([]byte, error) {
			if questions.Add(1)%2 == 0 {
				return nil, errors.New("too busy")
			}
			return []byte("another period"), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		runEmpty(t.Context(), c.Node(0), sweep.Loop{Name: "billing", Every: time.Hour})
		time.Sleep(365 * time.Second)
		wantWarning(t, c.Node(0), "another period on node-1", true)
		c.Kill(1)
		time.Sleep(2 * time.Minute)
		wantWarning(t, c.Node(0), "another period", false)
	})
}

func runEmpty(ctx context.Context, n *node.Node, l sweep.Loop) {
	l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
	l.Do = func(context.Context, sweep.Part, string) error { return nil }
	go l.Run(ctx, n) // stops with ctx
}

func wantWarning(t *testing.T, n *node.Node, text string, want bool) {
	t.Helper()
	warnings := harness.Warnings(t, n)
	if got := strings.Contains(warnings, text); got != want {
		t.Errorf("at %v, the warnings %q contain %q: got %v, want %v", time.Now().UTC(), warnings, text, got, want)
	}
}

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
		wantWarnings := func(isDue bool) {
			t.Helper()
			for _, r := range rivals {
				text := `loop "` + r.loop.Name + `" differs between nodes`
				want := isDue && r.declared != ""
				if want {
					text = "node-0: " + text + " (Every 1h0m0s without a pool here; " + r.declared + " on node-1)"
				}
				wantWarning(t, c.Node(1), text, want)
			}
		}

		for _, r := range rivals {
			runEmpty(t.Context(), c.Node(0), sweep.Loop{Name: r.loop.Name, Every: time.Hour})
		}
		time.Sleep(time.Minute)
		second, stop := context.WithCancel(t.Context())
		defer stop()
		for _, r := range rivals {
			runEmpty(second, c.Node(1), r.loop)
		}
		time.Sleep(295 * time.Second)
		wantWarnings(false)
		time.Sleep(70 * time.Second)
		wantWarnings(true)
		stop()
		time.Sleep(70 * time.Second)
		wantWarnings(false)
	})
}
