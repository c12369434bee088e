//go:build integration

package sweep_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/sweep"
)

// wantRounds checks that each key has succeeded in exactly these rounds, and never before a round was due.
func (f *fleet) wantRounds(want ...time.Time) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range f.keys {
		got := map[time.Time]bool{}
		for _, s := range f.served[key] {
			got[s.round] = !s.at.Before(s.round)
		}
		for _, round := range want {
			if !got[round.UTC()] || len(got) != len(want) {
				f.t.Fatalf("%s: got %v, want the rounds %v", key, f.served[key], want)
			}
		}
	}
}

// Rounds keep to Every and Offset, and a key has the same Round in a retry and after a crash.
func TestLoop_Rounds(t *testing.T) {
	var failed sync.Map
	once := func(_ context.Context, _ int, key string) error {
		if _, again := failed.LoadOrStore(key, true); !again && isEveryTenth(key) {
			return errRefused
		}
		return nil
	}
	l := sweep.Loop{Every: 2 * time.Minute, Offset: 100 * time.Second, Concurrency: 2}
	withFleet(t, setting{Loop: l, customers: 600, work: 200 * time.Millisecond, paged: true, fault: once}, func(t *testing.T, f *fleet) {
		midnight := time.Now().Truncate(day)
		time.Sleep(time.Until(midnight.Add(115 * time.Second)))
		f.kill(2)
		time.Sleep(95 * time.Second)
		f.wantRounds(midnight.Add(-20*time.Second), midnight.Add(100*time.Second))
	})
}

// A key that fails briefly at the end of a round still gets that round, and then the next one.
func TestLoop_RoundOvertakesKey(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: time.Minute}, nodes: 1, shards: 1, customers: 10, fault: failing(workFor(isCustomer(7))), manual: true}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		first := time.Now().Truncate(time.Minute)
		time.Sleep(time.Until(first.Add(50 * time.Second)))
		f.startAll()
		time.Sleep(12 * time.Second)
		if got := f.summary(); !got.Finished.IsZero() {
			t.Errorf("got %+v, want no finished round", got)
		}
		f.setFault(nil)
		time.Sleep(20 * time.Second)
		f.wantRounds(first, first.Add(time.Minute))
	})
}

// A release that moves Offset does not serve the same period again, and skips none.
func TestLoop_ChangedOffset(t *testing.T) {
	for title, offset := range map[string]time.Duration{"Later": 90 * time.Second, "Earlier": 30 * time.Second} {
		s := setting{Loop: sweep.Loop{Every: 4 * time.Minute, Offset: time.Minute}, nodes: 1, shards: 1, customers: 1, manual: true}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				midnight := time.Now().Truncate(day)
				time.Sleep(time.Until(midnight.Add(70 * time.Second)))
				f.startAll()
				time.Sleep(5 * time.Second)
				f.stops[0]()
				f.Offset = offset
				f.startAll()
				time.Sleep(5 * time.Minute)
				f.wantRounds(midnight.Add(time.Minute), midnight.Add(f.Every+offset))
			})
		})
	}
}

// One wrong clock among three neither starts a round early nor holds one up, also after a peer has gone.
func TestLoop_OneWrongClock(t *testing.T) {
	for title, skew := range map[string]time.Duration{"Ahead": 365 * day, "Behind": -365 * day} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, setting{Loop: sweep.Loop{Every: time.Minute}, customers: 50, manual: true}, func(t *testing.T, f *fleet) {
				first := time.Now().Truncate(time.Minute)
				f.skew[1].Store(int64(skew))
				f.startAll()
				time.Sleep(time.Until(first.Add(30 * time.Second)))
				f.skew[0].Store(int64(skew)) // This clock steps while the loop runs.
				f.kill(2)
				time.Sleep(2 * time.Minute)
				f.wantRounds(first, first.Add(time.Minute), first.Add(2*time.Minute))
			})
		})
	}
}

// A sole node trusts its clock. Once that clock is corrected, the rounds go on, and Health says what to do.
func TestLoop_SoleClockAhead(t *testing.T) {
	withFleet(t, setting{Loop: sweep.Loop{Every: time.Minute}, nodes: 1, shards: 1, customers: 5, manual: true}, func(t *testing.T, f *fleet) {
		f.skew[0].Store(int64(365 * day))
		f.startAll()
		f.awaitServed(5*time.Second, nil)
		f.skew[0].Store(0)
		time.Sleep(2 * time.Minute)
		f.forgetCalls()
		time.Sleep(time.Minute)
		f.wantRounds(time.Now().Truncate(time.Minute))
		f.wantHealth(node.VerdictHealthy, "has run a round of the future")
	})
}
