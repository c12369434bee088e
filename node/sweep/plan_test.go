package sweep

import (
	"testing"
	"time"
)

// The most urgent action that is due goes first. Otherwise the run offers calls until the next action is due.
func TestSituation_Plan(t *testing.T) {
	now := time.Now()
	soon := now.Add(time.Second)
	later := now.Add(2 * time.Second)
	overdue := &pendingKey{}
	type times = [dispatch]time.Time
	for title, test := range map[string]struct {
		situation
		want plan
	}{
		"Idle":         {situation{}, plan{action: dispatch, until: now.Add(clockLife)}},
		"MostUrgent":   {situation{due: times{storePosition: soon, beginRound: now, retest: now}, hasKey: true}, plan{action: beginRound}},
		"NothingIsDue": {situation{due: times{storePosition: later, retest: soon}, hasKey: true}, plan{action: dispatch, offersKey: true, until: soon}},
		"RetryIsDue":   {situation{due: times{turnPage: later}, retry: overdue}, plan{action: dispatch, retry: overdue, until: later}},
		"RetryIsNext":  {situation{due: times{turnPage: later}, retry: &pendingKey{due: soon}}, plan{action: dispatch, until: soon}},
	} {
		if got := test.plan(now); got != test.want {
			t.Errorf("%s: got %+v, want %+v", title, got, test.want)
		}
	}
}
