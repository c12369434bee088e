//go:build integration

package sweep_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/sweep"
)

// The node's log has the errors and panics of Finished. Neither the log nor Health names the loop's private schedule.
func TestSchedule_ReportsFinished(t *testing.T) {
	for title, finished := range map[string]func(context.Context, sweep.Status) error{
		"Error": func(context.Context, sweep.Status) error { return errRefused },
		"Panic": func(context.Context, sweep.Status) error { panic(errRefused) },
	} {
		var log harness.Log
		s := small(nightly(), 2)
		s.Finished = finished
		s.config = func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				sleepUntil(night + 50*time.Second)
				log.Want(t, "refused")
				log.Want(t, "loop=billing")
				f.wantHealth(node.VerdictHealthy, `loop "billing" cannot complete its round`)
				if got := log.String() + harness.Warnings(t, f.Node(0)); strings.Contains(got, "oarlock/sweep/") {
					t.Errorf("got %s, want no private name", got)
				}
			})
		})
	}
}
