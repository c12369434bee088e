//go:build integration

package sweep_test

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/codes"
	"github.com/oarlock/oarlock/node/sweep"
)

// wantAlertUnlessPaused checks that a code raises the alert for work that does not run, but not during a pause.
func (f *fleet) wantAlertUnlessPaused(code string) {
	f.t.Helper()
	want := func(when string, wantAlert bool) {
		f.t.Helper()
		time.Sleep(150 * time.Second)
		h, err := f.Node(0).Health(f.t.Context())
		got := slices.ContainsFunc(h.Findings, func(x node.Finding) bool { return x.Code == code && x.Alert == codes.WorkAlert })
		if err != nil || got != wantAlert {
			f.t.Errorf("%s: got %+v, %v, want an alert for %s: %v", when, h.Findings, err, code, wantAlert)
		}
	}
	want("at first", true)
	f.command(sweep.Pause, nil)
	want("in a pause", false)
	f.command(sweep.Resume, nil)
	want("after the pause", true)
}

// Paused work raises no alert.
func TestPause_RaisesNoAlert(t *testing.T) {
	t.Run("RequestWithoutWorker", func(t *testing.T) {
		withFleet(t, setting{Loop: nightly(), nodes: 2, shards: 2, customers: 10}, func(t *testing.T, f *fleet) {
			f.runOtherLoop()
			sleepUntil(night + 5*time.Second)
			f.stops[1]()
			f.must(sweep.Redo(t.Context(), f.Node(0), f.Name, dueOf(1), f.keys...))
			f.wantAlertUnlessPaused("loop-request-waits")
		})
	})
	t.Run("ClockIsBehind", func(t *testing.T) {
		s := setting{Loop: sweep.Loop{Every: time.Minute}, nodes: 1, shards: 1, customers: 5, manual: true}
		withFleet(t, s, func(t *testing.T, f *fleet) {
			peer := f.Add(func(c *node.Config) {
				c.Bootstrap = 0
				c.NoReplicas = true
			})
			f.AwaitReady()
			f.startAll()
			time.Sleep(5 * time.Second)
			f.Shutdown(peer)
			f.skew[0].Store(int64(-365 * day))
			f.wantAlertUnlessPaused("loop-clock-behind")
		})
	})
}
