package admin

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
)

// A minute's bar moves left and is gone after an hour. Waiting for a lock is not latency.
func TestActivity_Graphs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a activity
		call := func(took time.Duration, waits bool, o node.Outcome) {
			end := a.call(t.Context(), node.Call{Waits: waits})
			time.Sleep(took)
			end(o, nil)
		}
		call(time.Millisecond, false, node.OutcomeOK)
		call(time.Millisecond, false, node.OutcomeNotFound)
		call(time.Second, false, node.OutcomeNoQuorum)
		call(30*time.Second, true, node.OutcomeHeld)
		a.observer().Sync(4 * time.Millisecond)
		time.Sleep(59 * time.Minute)
		for i, want := range []bar{
			{100, 25, "00:00: 4 calls, 1 failed"},
			{100, 3, "00:00: 3 calls, median 1 ms, 99th percentile 1.0 s"},
			{100, 100, "00:00: 1 sync, median 4.1 ms, 99th percentile 4.1 ms"},
		} {
			if got := a.graphs(time.Now(), nil)[i].Bars[0]; got.Text != want.Text || math.Abs(got.Outer-want.Outer)+math.Abs(got.Inner-want.Inner) > 0.01 {
				t.Errorf("graph %d: got %v, want %v", i, got, want)
			}
		}
		time.Sleep(time.Minute)
		for _, want := range []string{"", "1"} {
			if got := a.graphs(time.Now(), nil)[0].Peak; got != want {
				t.Errorf("after an hour: got the peak %q, want %q", got, want)
			}
			call(0, false, node.OutcomeOK)
		}
	})
}
