package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
)

// The status says in one line whether a loop's round has finished.
func TestStatus_Loops(t *testing.T) {
	night := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	for want, l := range map[string]admin.Loop{
		"the round of 2027-01-04T02:00:00Z has finished":                                     {Round: night, Finished: night},
		"the round of 2027-01-04T02:00:00Z has finished; 2 keys failing":                     {Round: night, Finished: night, Failing: 2},
		"no round has finished; the round of 2027-01-04T02:00:00Z is running; late by 1m30s": {Round: night, Late: 90},
	} {
		l.Name = "nightly"
		l.Every = 24 * 3600
		var out strings.Builder
		(&stream{w: &out}).status(admin.Status{Loops: []admin.Loop{l}})
		if want := "Loop:     nightly, every 24h0m0s: " + want + "\n"; !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want the line %q", out.String(), want)
		}
	}
}
