package peer

import (
	"testing"
	"time"
)

// Over a day, a departed node is dialed a few times at first. A stranded node never gives up.
func TestDeparture_Due(t *testing.T) {
	const round, day = 15 * time.Second, 24 * time.Hour
	dial := func(stranded bool) (count int, d departure) {
		for now := time.Duration(0); now < day; now += round {
			if d.due(now, stranded) {
				count, d.latest = count+1, now
			}
		}
		return count, d
	}
	if count, d := dial(false); count != 10 || d.latest > departedLifetime {
		t.Errorf("got %d dials until %v, want 10 within %v", count, d.latest, departedLifetime)
	}
	if count, d := dial(true); count > 24*61 || d.latest < day-time.Minute {
		t.Errorf("stranded: got %d dials until %v, want one each minute", count, d.latest)
	}
}
