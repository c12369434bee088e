//go:build integration

package sweep_test

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/sweep"
)

// runOtherLoop makes every node a worker.
func (f *fleet) runOtherLoop() {
	other := validLoop()
	other.Name = "other"
	for _, n := range f.Nodes() {
		go other.Run(f.t.Context(), n) // Stops with the test.
	}
}

func (f *fleet) wantLate(isLate bool, when string) {
	f.t.Helper()
	if got := f.summary(); (got.Late > 0) != isLate {
		f.t.Errorf("%s: got %+v, want late %v", when, got, isLate)
	}
}

// A loop is late if and only if keys go unserved.
func TestLoop_Late(t *testing.T) {
	daily := sweep.Loop{Every: day, Offset: time.Minute, Concurrency: 1}
	for title, test := range map[string]struct {
		setting
		play func(f *fleet)
	}{
		"NobodyBeginsRound": {setting{Loop: daily}, func(f *fleet) {
			time.Sleep(5 * time.Second)
			f.stopAll()
			sleepUntil(110 * time.Second)
			f.wantLate(false, "within the allowance")
			sleepUntil(130 * time.Second)
			f.wantLate(true, "after the allowance")
			f.startAll()
			time.Sleep(15 * time.Second)
			f.wantLate(false, "after the round")
		}},
		"NobodyBeginsLaterRound": {setting{Loop: sweep.Loop{Every: 5 * time.Minute}}, func(f *fleet) {
			time.Sleep(5 * time.Second)
			f.stopAll()
			sleepUntil(370 * time.Second)
			f.wantLate(true, "70 s after the due time")
		}},
		"NobodyContinuesRound": {setting{Loop: sweep.Loop{Every: day, Timeout: time.Hour, Concurrency: 1}, work: 30 * time.Minute}, func(f *fleet) {
			time.Sleep(6 * time.Minute)
			f.wantLate(false, "in a slow round")
			f.stopAll()
			time.Sleep(6 * time.Minute)
			f.wantLate(true, "in an abandoned round")
		}},
		"FirstRoundNeverEnds": {setting{Loop: sweep.Loop{Every: time.Minute, Timeout: time.Hour}, fault: hanging(workFor(isCustomer(7)))}, func(f *fleet) {
			sleepUntil(195 * time.Second)
			if got := f.summary(); got.Late < 2*time.Minute {
				f.t.Errorf("got %+v, want a loop that is two minutes late", got)
			}
		}},
		"OutageFailsAllKeys": {setting{Loop: sweep.Loop{Every: time.Minute}, customers: 24}, func(f *fleet) {
			sleepUntil(50 * time.Second)
			f.setFault(failing(allWork))
			sleepUntil(110 * time.Second)
			f.redeclare(func() {})
			sleepUntil(130 * time.Second)
			f.wantLate(true, "in an outage whose keys are all failing")
			f.setFault(failing(workFor(func(key string) bool { return key >= customer(4) })))
			sleepUntil(200 * time.Second)
			f.wantLate(false, "beside many bad keys")
		}},
		"EveryRises": {setting{Loop: sweep.Loop{Every: time.Minute}}, func(f *fleet) {
			sleepUntil(70 * time.Second)
			f.redeclare(func() { f.Every = day })
			time.Sleep(3 * time.Minute)
			if got := f.summary(); got.Late != 0 || got.Every != day {
				f.t.Errorf("got %+v, want a daily loop that is not late", got)
			}
		}},
		"EveryFalls": {setting{Loop: sweep.Loop{Every: day, Timeout: time.Minute}, work: 20 * time.Second}, func(f *fleet) {
			sleepUntil(3 * time.Minute)
			f.redeclare(func() { f.Every = time.Minute })
			time.Sleep(15 * time.Second)
			f.wantLate(false, "in the first short round")
		}},
	} {
		test.nodes = 1
		test.shards = 2
		test.customers = cmp.Or(test.customers, 10)
		t.Run(title, func(t *testing.T) {
			withFleet(t, test.setting, func(_ *testing.T, f *fleet) { test.play(f) })
		})
	}
}

// A loop whose listing is slow, or waits for a caller, runs on time.
func TestLoop_SlowListingIsNotLate(t *testing.T) {
	slowKeys := func(ctx context.Context, _ int, key string) error {
		if key == "" {
			syncx.Sleep(ctx, 3*time.Minute)
		}
		return nil
	}
	l := sweep.Loop{Every: 10 * time.Minute, Timeout: 5 * time.Minute, Concurrency: 2}
	for title, s := range map[string]setting{
		"SlowKeys":    {Loop: l, shards: 2, customers: 10, fault: slowKeys},
		"BusyCallers": {Loop: l, shards: 8, customers: 8, paged: true, work: 100 * time.Second},
	} {
		s.nodes = 1
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				sleepUntil(10 * time.Minute)
				var late time.Duration
				for range 24 {
					time.Sleep(10 * time.Second)
					late = max(late, f.summary().Late)
				}
				if late > 0 {
					t.Errorf("the second round was late by %v: %+v", late, f.summary())
				}
			})
		})
	}
}
