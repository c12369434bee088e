package cron

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// Schedules that fail together retry at different times, on which all nodes agree.
func TestBackoff_Jitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const backoff = 100 * time.Second
		delayOf := func(schedule int) time.Duration {
			r := runner{store: store{prefix: fmt.Sprint(schedule)}, opts: Options{Backoff: backoff}}
			return r.backoffLeft(attempt{Backoff: true, Failures: 1, Token: 7})
		}
		seconds := map[time.Duration]bool{}
		for i := range 200 {
			got, elsewhere := delayOf(i), delayOf(i)
			if got != elsewhere || got < backoff || got > backoff+backoff/5 {
				t.Fatalf("schedule %d: got %v and %v, want one delay of 100 to 120 s", i, got, elsewhere)
			}
			seconds[got.Truncate(time.Second)] = true
		}
		if len(seconds) < 18 {
			t.Errorf("the retries fall into %d different seconds, want about 20", len(seconds))
		}
	})
}
