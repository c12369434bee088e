package cron

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// The skipped run of a monthly schedule is reported for a day, and not until the next run.
func TestFailureReport_SkippedRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		value, err := json.Marshal(state{Version: version, ErrorDue: now, Next: now.AddDate(0, 1, 0), History: []historyEntry{{Began: now}}})
		if err != nil {
			t.Fatal(err)
		}
		var failures base.Failures
		report := &failureReport{attempts: failures.Attempts(base.Work{Kind: base.WorkCron})}
		report.observe(node.Event{Type: node.EventPut, Record: node.Record{Value: value}})
		for _, want := range []bool{true, false} {
			time.Sleep(25 * time.Hour)
			if got := len(failures.Findings()) > 0; got != want {
				t.Errorf("after %v: got the report %v, want %v", time.Since(now), got, want)
			}
		}
	})
}
