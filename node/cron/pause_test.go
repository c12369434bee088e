package cron_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/nodetest"
)

// While a loop is paused, no run begins, even on a node that was already waiting for the previous run. The
// nodes do not poll, and continue as soon as the pause ends.
func TestRun_LoopIsPaused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 2, &nodetest.Options{NoReplicas: 1})
		c.AwaitReady()
		var (
			isPaused     atomic.Bool
			checks, runs atomic.Int64
			callers      sync.WaitGroup
		)
		t.Cleanup(callers.Wait)
		resumed := make(chan struct{})
		ctx := base.WithScheduledLoop(t.Context(), base.ScheduledLoop{Pause: func() <-chan struct{} {
			if !isPaused.Load() {
				return nil
			}
			checks.Add(1)
			return resumed
		}})
		o := &cron.Options{Start: time.Now().Add(-3 * time.Hour), Logger: slog.New(slog.DiscardHandler)}
		for _, n := range c.Nodes() {
			callers.Go(func() { // stops with the test
				cron.Run(ctx, n, name, cron.Every(time.Hour), o, func(context.Context, cron.Job) error {
					if runs.Add(1) == 1 {
						time.Sleep(10 * time.Second)
						isPaused.Store(true)
					}
					return nil
				})
			})
		}
		c.Await("the pause", isPaused.Load)
		time.Sleep(30 * time.Second)
		if runs.Load() != 1 || checks.Load() > 20 {
			t.Errorf("during the pause: got %d runs and %d checks, want 1 run and at most 20 checks", runs.Load(), checks.Load())
		}
		isPaused.Store(false)
		close(resumed)
		time.Sleep(5 * time.Second)
		if got := runs.Load(); got != 3 {
			t.Errorf("after the pause: got %d runs, want 3", got)
		}
	})
}
