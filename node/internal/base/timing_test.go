package base

import (
	"testing"
	"time"
)

// Callbacks that fail at the same moment spread their retries, also at the longest delay.
func TestCallbackBackoff_Jitter(t *testing.T) {
	backoffs := make([]CallbackBackoff, 3000)
	limit := minCallbackBackoff
	for failure := range 10 {
		perTwentieth := map[time.Duration]int{}
		for i := range backoffs {
			pause := backoffs[i].Next(time.Now())
			if pause < limit/2 || pause > limit {
				t.Fatalf("failure %d: got %v, want %v to %v", failure, pause, limit/2, limit)
			}
			perTwentieth[pause.Truncate(limit/20)]++
		}
		for pause, count := range perTwentieth {
			if count > len(backoffs)/5 {
				t.Errorf("failure %d: %d of %d callbacks retry after about %v", failure, count, len(backoffs), pause)
			}
		}
		limit = min(2*limit, maxCallbackBackoff)
	}
}
