package cli

import (
	"regexp"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
)

// The list shows the state that the node gives. A node of release 0.12.0 gives none, and the list is still right.
func TestCron_ListState(t *testing.T) {
	night := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	for want, schedule := range map[string]admin.Schedule{
		` retrying `:        {Nodes: 1, State: cron.StateRetrying},
		` running on app `:  {Nodes: 1, Running: "app"},
		` no node runs it `: {},
		`(?s) failing .*billing, due at 2027-01-04T02:00:00Z: no database`: {
			Nodes: 1, Next: night.AddDate(0, 0, 1), Skipped: 14, LastError: "no database", LastErrorDue: night,
		},
	} {
		schedule.Name = "billing"
		s := answering(t, map[string]any{"schedules": admin.Schedules{Items: []admin.Schedule{schedule}}})
		s.Start()
		if got, _ := execute(t, s.URL, "cron", "list"); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %q for %+v, want %q", got, schedule, want)
		}
	}
}
