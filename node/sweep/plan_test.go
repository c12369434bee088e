package sweep

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

// The most urgent action that is due goes first. Otherwise the run offers calls until the next action is due.
func TestSituation_Plan(t *testing.T) {
	soon, later := at(1), at(2)
	type times = [dispatch]time.Time
	for title, test := range map[string]struct {
		due       times
		want      action
		wantUntil time.Time
	}{
		"Idle":         {times{}, dispatch, epoch.Add(clockLife)},
		"MostUrgent":   {times{storePosition: soon, openRound: epoch, retest: epoch}, openRound, time.Time{}},
		"NothingIsDue": {times{storePosition: later, retest: soon}, dispatch, soon},
	} {
		s := situation{due: test.due}
		if got, until := s.plan(epoch); got != test.want || !until.Equal(test.wantUntil) {
			t.Errorf("%s: got action %d until %v, want %d until %v", title, got, until, test.want, test.wantUntil)
		}
	}
}

// During a streak, each call needs the node's permission, and new keys go first. Keys that are put off do not starve
// the other retries.
func TestSituation_Obey(t *testing.T) {
	d := newDesk(true)
	d.play("round 1, list old, fail old, wait 30, list new, later new 1, wait 1, later new 1, wait 1")
	all := offers{first: true, quick: true, risky: true}
	for title, test := range map[string]struct {
		pace   pace
		offers offers
		want   situation
	}{
		"FullSpeed":   {pace{streak: 1}, all, situation{offers: all, wantsTurn: true}},
		"MustAsk":     {pace{streak: loops.Tolerance, askAt: at(1)}, all, situation{due: [dispatch]time.Time{askPace: at(1)}}},
		"NoCall":      {pace{streak: loops.Tolerance}, offers{}, situation{}},
		"NewKeyFirst": {pace{streak: loops.Tolerance, isAdmitted: true}, all, situation{offers: offers{first: true}}},
		"OneRetry":    {pace{streak: loops.Tolerance, isAdmitted: true}, offers{quick: true, risky: true}, situation{offers: offers{risky: true}}},
	} {
		test.pace.node = &nodePace{}
		got := situation{offers: test.offers}
		got.obey(&test.pace, &d.queue, epoch)
		if got != test.want {
			t.Errorf("%s: got %+v, want %+v", title, got, test.want)
		}
	}
}
