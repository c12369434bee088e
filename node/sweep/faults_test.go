//go:build integration

package sweep_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/sweep"
)

func hourly(concurrency int) sweep.Loop {
	return sweep.Loop{Every: time.Hour, Concurrency: concurrency}
}

// keepKeys removes the other keys. No loop may run yet.
func (f *fleet) keepKeys(keep func(shard, owner int, key string) bool) {
	f.keys = slices.DeleteFunc(f.keys, func(key string) bool {
		shard := node.ShardOf(key, f.shards)
		return !keep(shard, f.Owner(shard), key)
	})
}

// An outage of 90 s makes no key miss its round, and moves no work. Health reports it meanwhile.
func TestLoop_Outage(t *testing.T) {
	for title, test := range map[string]struct {
		setting
		down fault
	}{
		"DatabaseRefuses": {setting{Loop: hourly(2), paged: true}, failing(everything)},
		"DatabaseHangs":   {setting{Loop: hourly(2), paged: true}, hanging(everything)},
		"OnlyDoFails":     {setting{Loop: hourly(2)}, failing(allWork)},
		"Pool":            {setting{Loop: hourly(2), partitions: 12}, failing(everything)},
	} {
		test.customers = 1800
		test.work = 100 * time.Millisecond
		t.Run(title, func(t *testing.T) {
			withFleet(t, test.setting, func(t *testing.T, f *fleet) {
				time.Sleep(10 * time.Second)
				f.setFault(test.down)
				before := f.tally(nil)
				time.Sleep(90 * time.Second)
				f.wantHealth(node.VerdictDegraded, `all keys of loop "billing" keep failing`)
				if got := f.tally(nil); got.holds != before.holds || got.calls-before.calls > 2000*f.nodes { // The pace allows 1,900 in 90 s.
					t.Errorf("got %+v after %+v, want no move and few calls", got, before)
				}
				f.setFault(nil)
				if got := f.awaitServed(90*time.Second, nil); got.repeats > got.holds {
					t.Errorf("got %+v, want at most one repeat for each hold", got)
				}
				time.Sleep(5 * time.Second)
				f.wantHealth(node.VerdictHealthy, "")
			})
		})
	}
}

// A peer that finished its round before an outage does not show that the failing node is at fault. If the
// failures last, they may be the node's own, so its work moves.
func TestLoop_FailuresBesideIdlePeers(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: day, Concurrency: 2}, customers: 1800, work: 100 * time.Millisecond, manual: true}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		f.keepKeys(func(_, owner int, key string) bool { return owner == 2 || key < customer(60) })
		f.startAll()
		time.Sleep(10 * time.Second)
		f.setFault(failing(workOn2))
		time.Sleep(2 * time.Minute)
		f.wantHealth(node.VerdictHealthy, `loop "billing" keeps failing for key`)
		if got := f.tally(nil); got.holds != f.shards {
			t.Errorf("got %+v, want no move", got)
		}
		f.awaitServed(3*time.Minute, nil)
	})
}

// A node whose calls begin to fail gives its work to peers whose calls succeed.
func TestLoop_NodeLosesDatabase(t *testing.T) {
	withFleet(t, setting{Loop: sweep.Loop{Every: 20 * time.Second}, customers: 30}, func(t *testing.T, f *fleet) {
		time.Sleep(30 * time.Second)
		f.setFault(hanging(workOn2))
		f.forgetCalls()
		f.awaitServed(time.Minute, nil)
		f.Await("node 2 to be unfit", func() bool { return f.Node(2).Unfit() == node.UnfitWork })
		f.setFault(nil)
		if within(2*time.Minute, func() bool { return f.Node(2).Unfit() == "" }) == 2*time.Minute {
			t.Error("the node stays unfit")
		}
	})
}

// A repaired key gets the next round at its start, however long its backoff has become.
func TestLoop_RepairedKey(t *testing.T) {
	bad := customer(7)
	s := setting{Loop: sweep.Loop{Every: 5 * time.Minute}, nodes: 1, shards: 1, customers: 10}
	s.fault = failing(workFor(func(key string) bool { return key == bad }))
	withFleet(t, s, func(t *testing.T, f *fleet) {
		sleepUntil(4*f.Every - time.Second)
		f.setFault(nil)
		time.Sleep(3 * time.Second)
		if round := time.Now().Truncate(f.Every); !f.hasSucceeded(bad, round) {
			t.Errorf("the key has not had the round of %v at %v", round, time.Now())
		}
	})
}

// Many bad keys delay the good keys by minutes at most, and are reported.
func TestLoop_ManyBadKeys(t *testing.T) {
	for title, test := range map[string]struct {
		bad  func(string) bool
		want string
	}{
		"FirstKeys":   {func(key string) bool { return key < customer(300) }, `keeps failing for key "c00000" and 299 more`},
		"LongSeries":  {func(key string) bool { return key < customer(2500) }, "and 2499 more"},
		"EverySecond": {func(key string) bool { return key[5]%2 == 0 }, "and 2499 more"},
	} {
		s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 1, customers: 5000, paged: true, fault: failing(workFor(test.bad))}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				f.awaitServed(3*time.Minute, test.bad)
				time.Sleep(time.Minute)
				f.wantHealth(node.VerdictHealthy, test.want)
				if got, want := f.summary(), f.tally(nil).never; got.Failing != want || got.Finished.IsZero() {
					t.Errorf("got %+v, want a finished round with %d failing keys", got, want)
				}
				if got := f.tally(nil); got.repeats > 10 {
					t.Errorf("got %+v, want few repeats", got)
				}
			})
		})
	}
}

// If a third of all calls fail at random, the round slows down and skips no key.
func TestLoop_FlakyCalls(t *testing.T) {
	flaky := failing(func(_ int, key string) bool { return key != "" && rand.N(3) == 0 })
	withFleet(t, setting{Loop: sweep.Loop{Every: day, Concurrency: 64}, nodes: 1, shards: 1, customers: 10_000, fault: flaky}, func(t *testing.T, f *fleet) {
		time.Sleep(20 * time.Second)
		f.setFault(nil)
		f.awaitServed(time.Minute, nil)
	})
}

// Keys that are slow or hang do not delay the others.
func TestLoop_SlowKeys(t *testing.T) {
	hangs := func(key string) bool { return key[3:] == "003" || key[3:] == "503" }
	slow := func(ctx context.Context, _ int, key string) error {
		if key != "" && hangs(key) {
			<-ctx.Done()
		} else if key != "" && key[4:] == "50" {
			syncx.Sleep(ctx, 20*time.Second)
		}
		return ctx.Err()
	}
	l := sweep.Loop{Every: 30 * time.Second, Timeout: 25 * time.Second, Concurrency: 64}
	withFleet(t, setting{Loop: l, nodes: 1, shards: 2, customers: 1500, work: 300 * time.Millisecond, fault: slow}, func(t *testing.T, f *fleet) {
		time.Sleep(time.Until(time.Now().Truncate(l.Every).Add(l.Every - time.Second)))
		time.Sleep(time.Minute)
		f.forgetCalls()
		time.Sleep(2 * time.Minute)
		if got := f.tally(hangs); got.least != 4 || got.most != 4 {
			t.Errorf("got %+v, want four calls for each key", got)
		}
	})
}

// Keys that always hang do not take all callers, even if some retry is always due in each shard.
func TestLoop_RetriesYield(t *testing.T) {
	l := sweep.Loop{Every: time.Minute, Timeout: 5 * time.Second, Concurrency: 4}
	withFleet(t, setting{Loop: l, nodes: 1, shards: 6, customers: 1000, fault: hanging(workFor(isEveryTenth))}, func(t *testing.T, f *fleet) {
		time.Sleep(4*time.Minute + 30*time.Second)
		f.forgetCalls()
		time.Sleep(3 * time.Minute)
		if got := f.tally(isEveryTenth); got.least != 3 {
			t.Errorf("got %+v, want three calls for each good key", got)
		}
	})
}

// Small shards recover from an outage that begins after their listing, whether a retry or a test notices its end.
func TestLoop_OutageAfterListing(t *testing.T) {
	s := setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 8, customers: 40, fault: failing(allWork)}
	withFleet(t, s, func(t *testing.T, f *fleet) {
		time.Sleep(time.Second)
		f.setFault(failing(everything))
		time.Sleep(time.Minute)
		f.setFault(nil)
		f.awaitServed(15*time.Second, nil)
		time.Sleep(15 * time.Second)
		f.wantHealth(node.VerdictHealthy, "")
	})
}

// An outage that fails the last keys of a round leaves them no long backoff, whichever call shows its end.
func TestLoop_OutageAtEndOfRound(t *testing.T) {
	noKey := func(string) bool { return false }
	lateKeys := func(key string) bool { return key >= customer(56) && key < customer(78) }
	for title, test := range map[string]struct {
		setting
		keysLeft int
		down     selector
		outage   time.Duration // long enough to raise the backoff of each key to minutes
		staysBad func(key string) bool
	}{
		"AnotherHoldSucceeds": {setting{shards: 8, customers: 80}, 40, allWork, 5 * time.Minute, noKey},
		"SampleSucceeds":      {setting{shards: 1, customers: 80}, 20, allWork, 40 * time.Minute, lateKeys},
		// Here too few keys fail for a test, so only the listing notices the end.
		"ListingOfHoldThatHasWorked": {setting{shards: 1, customers: 10, paged: true}, 9, everything, 10 * time.Minute, noKey},
		"ListingOfOtherHolds":        {setting{shards: 8, customers: 10, paged: true}, 9, everything, 10 * time.Minute, noKey},
	} {
		s := test.setting
		s.Loop = sweep.Loop{Every: day, Concurrency: 1}
		s.nodes = 1
		s.work = 100 * time.Millisecond
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				f.Await("the keys before the outage", func() bool { return f.tally(nil).never <= test.keysLeft })
				f.setFault(failing(test.down))
				time.Sleep(test.outage)
				f.setFault(failing(workFor(test.staysBad)))
				f.awaitServed(30*time.Second, test.staysBad)
			})
		})
	}
}

// A shard's only key that is bad causes few calls. If the key is deleted, the loop forgets it.
func TestLoop_LoneBadKey(t *testing.T) {
	withFleet(t, setting{Loop: sweep.Loop{Every: day}, nodes: 1, shards: 2, customers: 20, manual: true}, func(t *testing.T, f *fleet) {
		bad := customer(7)
		f.keepKeys(func(shard, _ int, key string) bool { return key == bad || shard != node.ShardOf(bad, 2) })
		f.setFault(failing(workFor(isCustomer(7))))
		f.startAll()
		time.Sleep(time.Minute)
		f.forgetCalls()
		time.Sleep(3 * time.Minute)
		if got := f.tally(nil); got.calls+got.listings > 4 {
			t.Errorf("got %+v, want only the retries", got)
		}
		f.stops[0]()
		f.keepKeys(func(_, _ int, key string) bool { return key != bad })
		f.startAll()
		time.Sleep(15 * time.Second)
		if got := f.summary(); got.Failing != 0 || got.Finished != got.Round {
			t.Errorf("got %+v, want a finished round without failing keys", got)
		}
	})
}
