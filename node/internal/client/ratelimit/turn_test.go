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

// If an owner refuses tokens that are near enough to be reserved, the node sleeps until they are due.
func TestTurn_RefusedReservation(t *testing.T) {
	for _, due := range []time.Duration{time.Millisecond, minLead, maxAhead} {
		waiting := turn{began: time.Now(), ahead: maxAhead}
		if got := waiting.untilRequest(due, gcra.Rate{Count: 2, Per: time.Second}); got != due {
			t.Errorf("got a pause of %v, want %v", got, due)
		}
	}
}
