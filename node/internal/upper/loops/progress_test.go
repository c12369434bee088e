package loops

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

// The waiting rounds are the due times that have passed, and that have neither begun nor been skipped.
func TestView_Waiting(t *testing.T) {
	night := func(day int) time.Time { return time.Date(2027, 1, day, 1, 0, 0, 0, time.UTC) }
	const nightly = "0 2 * * * in Europe/Berlin"
	for title, test := range map[string]struct {
		schedule            string
		next, begun, closed time.Time
		want                int
		wantMore            bool
	}{
		"NothingDue":      {schedule: nightly, next: night(11), begun: night(10)},
		"Ended":           {schedule: nightly, begun: night(3)},
		"RoundRuns":       {schedule: nightly, next: night(10), begun: night(10)},
		"NoneBegun":       {schedule: nightly, next: night(8), want: 3},
		"BehindOpenRound": {schedule: nightly, next: night(8), begun: night(8), want: 2},
		"AfterSkip":       {schedule: nightly, next: night(5), begun: night(5), closed: night(9).Add(time.Hour), want: 1},
		"Interval":        {schedule: "@every 30m0s", next: night(10), want: 3},
		"TooMany":         {schedule: "@every 1s", next: night(1), want: maxWaiting, wantMore: true},
		"OwnSchedule":     {schedule: "on paydays", next: night(8), want: 1, wantMore: true},
		"NoDescription":   {next: night(10), begun: night(10), wantMore: true},
	} {
		v := view{schedule: &cron.Status{Schedule: test.schedule, Next: test.next}, control: &looppb.Control{}}
		if !test.closed.IsZero() {
			v.control.Closed = test.closed.UnixNano()
		}
		if got, gotMore := v.waiting(test.begun, night(10).Add(time.Hour)); len(got) != test.want || gotMore != test.wantMore {
			t.Errorf("%s: got %d, %t, want %d, %t", title, len(got), gotMore, test.want, test.wantMore)
		}
	}
}
