package ratelimit

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/gcra"
)

// However long the wait is, a node with a slow clock makes its last request within the time for reservations.
func TestTurn_SlowClock(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, time.Hour, 24 * time.Hour} {
		waiting := turn{began: time.Now().Add(-interval)}
		due := interval
		for due > maxAhead {
			pause := waiting.untilRequest(due, gcra.Rate{Count: 1, Per: interval})
			due -= pause + pause/1000
		}
		if due < minLead {
			t.Errorf("one token in %v: got a request %v before the due time, want at least %v", interval, due, minLead)
		}
	}
}
