package cron_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
)

// A schedule has the first state that applies, and is failing until a later run has completed.
func TestStatus_State(t *testing.T) {
	monday := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	tuesday := monday.AddDate(0, 0, 1)
	for name, test := range map[string]struct {
		status cron.Status
		want   cron.ScheduleState
	}{
		"New":                  {cron.Status{Nodes: 1, Next: monday}, cron.StateIdle},
		"RunningInPause":       {cron.Status{Nodes: 1, Attempts: 1, Running: "a", Paused: true}, cron.StateRunning},
		"PausedWithoutNode":    {cron.Status{Paused: true, Held: true}, cron.StatePaused},
		"HeldWithoutNode":      {cron.Status{Held: true}, cron.StateUnattended},
		"HeldAfterFailure":     {cron.Status{Nodes: 1, Held: true, LastErrorDue: monday}, cron.StateHeld},
		"Failed":               {cron.Status{Nodes: 1, Next: monday, Attempts: 2, LastErrorDue: monday}, cron.StateFailing},
		"FailedAndSkipped":     {cron.Status{Nodes: 1, Next: tuesday, LastErrorDue: monday}, cron.StateFailing},
		"CompletedByRetry":     {cron.Status{Nodes: 1, Next: tuesday, Last: monday, LastErrorDue: monday}, cron.StateIdle},
		"CompletedAfterSkip":   {cron.Status{Nodes: 1, Last: tuesday, LastErrorDue: monday}, cron.StateIdle},
		"InterruptedAfterward": {cron.Status{Nodes: 1, Next: tuesday, Attempts: 1, Last: monday, LastErrorDue: monday}, cron.StateRetrying},
	} {
		if got := test.status.State(); got != test.want {
			t.Errorf("%s: got %s for %+v, want %s", name, got, test.status, test.want)
		}
	}
}
