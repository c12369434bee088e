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

// Rounds keep to Every and Offset from the first round on, and a key has the same Round in a retry and after a crash.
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
		sleepUntil(270 * time.Second)
		f.wantRounds(midnight.Add(100*time.Second), midnight.Add(220*time.Second))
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
				time.Sleep(time.Until(midnight.Add(55 * time.Second)))
				f.startAll()
				time.Sleep(20 * time.Second)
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
		f.wantHealth(node.VerdictHealthy, "has run a round of the future, unless the clock of node "+f.Node(0).Name())
	})
}

// One of two clocks is behind when its process starts. No round goes back, the rounds go on, and Health names that
// clock instead of advising a reset of the rows.
func TestLoop_OneOfTwoClocksBehind(t *testing.T) {
	for title, skew := range map[string]time.Duration{"Year": 365 * day, "Minutes": 150 * time.Second} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, setting{Loop: sweep.Loop{Every: time.Minute}, nodes: 2, customers: 50}, func(t *testing.T, f *fleet) {
				first := time.Now().Truncate(time.Minute)
				sleepUntil(30 * time.Second)
				f.redeclare(func() { f.skew[1].Store(int64(-skew)) })
				sleepUntil(150 * time.Second)
				f.wantRounds(first, first.Add(time.Minute), first.Add(2*time.Minute))
				f.wantHealth(node.VerdictHealthy, "the clock of node "+f.Node(1).Name()+" is more than a minute behind")
				f.skew[1].Store(0)
				time.Sleep(70 * time.Second)
				f.wantHealth(node.VerdictHealthy, "")
			})
		})
	}
}

// A node whose clock is behind starts no past round while its peers are away.
func TestLoop_UnconfirmedClock(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: time.Minute}, nodes: 1, shards: 1, customers: 5, manual: true}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		first := time.Now().Truncate(time.Minute)
		peer := f.Add(func(c *node.Config) {
			c.Bootstrap = 0
			c.NoReplicas = true
		})
		f.AwaitReady()
		f.startAll()
		time.Sleep(5 * time.Second)
		f.Shutdown(peer)
		f.skew[0].Store(int64(-365 * day))
		sleepUntil(150 * time.Second)
		if got := f.summary(); got.Round.Before(first) {
			t.Errorf("got %+v, want no round before %v", got, first)
		}
		f.wantHealth(node.VerdictHealthy, "by the clock of node "+f.Node(0).Name()+", and no peer confirms")
	})
}

// With an Offset, no key is served before the first due time, and the loop is ready and not late meanwhile. All
// parts then run that round, even if they had no position by then.
func TestLoop_FirstRoundWaits(t *testing.T) {
	const offset = 3 * time.Minute
	for title, atDueTime := range map[string]func(f *fleet){
		"Running": func(*fleet) {},
		"Down": func(f *fleet) {
			f.redeclare(func() { sleepUntil(offset + 20*time.Second) })
		},
		"PoolIsAdded": func(f *fleet) {
			sleepUntil(offset + 100*time.Millisecond)
			f.redeclare(func() { f.partitions = 12 })
		},
	} {
		s := setting{Loop: sweep.Loop{Every: day, Offset: offset, Concurrency: 1}, shards: 3, customers: 60, work: 100 * time.Millisecond}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				if took := f.restart(2, nil, time.Minute); took > 30*time.Second {
					t.Errorf("a new process was ready after %v", took)
				}
				sleepUntil(offset - 5*time.Second)
				if got, calls := f.summary(), f.tally(nil).calls; got.Late != 0 || calls != 0 {
					t.Errorf("before the due time: got %+v and %d calls, want no call and no lateness", got, calls)
				}
				atDueTime(f)
				sleepUntil(offset + time.Minute)
				f.wantRounds(time.Now().Truncate(day).Add(offset))
			})
		})
	}
}

// A first round that was planned by a clock that is far ahead is planned again once the clock is right.
func TestLoop_FirstRoundAfterWrongClock(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: day, Offset: 2 * time.Minute}, nodes: 1, shards: 1, customers: 5, manual: true}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		f.skew[0].Store(int64(365 * day))
		f.startAll()
		time.Sleep(5 * time.Second)
		f.skew[0].Store(0)
		sleepUntil(130 * time.Second)
		f.wantRounds(time.Now().Truncate(day).Add(2 * time.Minute))
	})
}
