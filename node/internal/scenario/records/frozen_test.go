//go:build integration

package records_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A value that freezes by mistake is named once in the log, and in Health while it is used. A shutdown and
// a value that is no longer needed are quiet.
func TestLive_Frozen(t *testing.T) {
	for name, row := range map[string]struct {
		timeout          time.Duration
		cancel, shutdown bool
		readFor          time.Duration
		awaits           bool
		wantWarnings     int
		wantOnlyLog      bool
	}{
		"Timeout":             {timeout: time.Second, wantWarnings: 1},
		"DeferredCancel":      {timeout: time.Hour, cancel: true, readFor: 5 * time.Second, wantWarnings: 1},
		"OneRequest":          {timeout: time.Hour, cancel: true, wantWarnings: 1, wantOnlyLog: true},
		"CanceledInSelect":    {cancel: true, readFor: time.Second, awaits: true},
		"CanceledButRead":     {cancel: true, readFor: 70 * time.Second, wantWarnings: 1},
		"CanceledAndDropped":  {cancel: true},
		"SlowShutdown":        {cancel: true, readFor: 30 * time.Second, shutdown: true},
		"ShutdownWithTimeout": {timeout: time.Hour, cancel: true, shutdown: true},
	} {
		t.Run(name, func(t *testing.T) {
			const text = "gets no more updates"
			var log harness.Log
			o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}
			harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
				n, ctx := c.Node(0), t.Context()
				wantInHealth := func(want int) {
					t.Helper()
					if h, err := n.Health(t.Context()); err != nil || strings.Count(fmt.Sprint(h.Warnings), text) != want {
						t.Errorf("got the warnings %q, %v, want %d about the value", h.Warnings, err, want)
					}
				}
				if row.timeout > 0 {
					ctx = harness.Within(t, row.timeout)
				}
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				live, err := node.Typed[int]{Shard: n.Shard("limit")}.Live(ctx, "limit", 1)
				if err != nil {
					t.Fatal(err)
				}
				if row.cancel {
					cancel()
				}
				for range row.readFor / time.Second {
					time.Sleep(time.Second)
					live.Load()
				}
				if row.awaits {
					live.Changed()
				}
				if row.shutdown {
					c.Shutdown(0)
				}
				time.Sleep(70 * time.Second)
				if got := log.Count(text); got != row.wantWarnings {
					t.Errorf("got %d warnings in the log, want %d", got, row.wantWarnings)
				}
				if row.wantOnlyLog {
					wantInHealth(0)
				} else if !row.shutdown {
					wantInHealth(row.wantWarnings)
					time.Sleep(5 * time.Minute)
					wantInHealth(0)
				}
			})
		})
	}
}
