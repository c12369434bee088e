//go:build integration

package sweep_test

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/sweep"
)

// A broken release stays unready and loses its work, and its rollback gets ready.
func TestLoop_BrokenRelease(t *testing.T) {
	often := sweep.Loop{Every: 20 * time.Second}
	for title, test := range map[string]struct {
		setting
		broken            fault
		sparse, neighbour bool
	}{
		"DoFails":        {setting: setting{Loop: sweep.Loop{Every: 3 * time.Second}}, broken: failing(workOn2)},
		"DoHangs":        {setting: setting{Loop: often, paged: true}, broken: hanging(workOn2)},
		"ListingFails":   {setting: setting{Loop: often}, broken: failing(listOn2)},
		"EmptyShards":    {setting: setting{Loop: often, shards: 9}, broken: failing(workOn2), sparse: true},
		"BetweenRounds":  {setting: setting{Loop: hourly(0)}, broken: panicking(workOn2)},
		"Pool":           {setting: setting{Loop: often, partitions: 48}, broken: failing(workOn2)},
		"OtherLoopWorks": {setting: setting{Loop: often}, broken: failing(workOn2), neighbour: true},
	} {
		test.customers = 100
		test.manual = true
		t.Run(title, func(t *testing.T) {
			withFleet(t, test.setting, func(t *testing.T, f *fleet) {
				kept := map[int]int{} // the only shard of each node that has keys
				f.keepKeys(func(shard, owner int, _ string) bool {
					kept[owner] = cmp.Or(kept[owner], shard)
					return !test.sparse || kept[owner] == shard
				})
				f.startAll()
				time.Sleep(30 * time.Second)
				f.restart(2, test.broken, 0)
				if test.neighbour {
					other := validLoop()
					other.Name = "neighbour"
					other.Keys = func(context.Context) ([]string, error) { return f.keys, nil }
					for _, n := range f.Nodes() {
						go other.Run(t.Context(), n) // Stops with the test.
					}
				}
				wasUnfit := false
				const watched = 90 * time.Second
				unready := within(watched, func() bool {
					wasUnfit = wasUnfit || f.Node(2).Unfit() == node.UnfitWork
					return harness.Probe(f.Node(2), "/readyz").Code == http.StatusOK
				})
				if unready != watched || !wasUnfit {
					t.Errorf("the broken process was unready for %v of %v, and unfit: %v", unready, watched, wasUnfit)
				}
				if f.Every < time.Minute {
					f.forgetCalls()
					f.awaitServed(time.Minute, nil)
				}
				if took := f.restart(2, nil, time.Minute); took > 30*time.Second {
					t.Errorf("the rollback was ready after %v", took)
				}
			})
		})
	}
}

// A rollout between two rounds passes the gate, and repeats at most one key in each new process.
func TestLoop_RolloutBetweenRounds(t *testing.T) {
	for title, test := range map[string]struct {
		setting
		wantRepeats int
	}{
		"Hourly":          {setting{Loop: hourly(0), customers: 600}, 3},
		"SmallPartitions": {setting{Loop: hourly(0), customers: 100, partitions: 96}, 3},
		"Daily":           {setting{Loop: sweep.Loop{Every: day}, customers: 300}, 0},
		"DailyWithBadKey": {setting{Loop: sweep.Loop{Every: day}, customers: 300, fault: failing(workFor(isEveryTenth))}, 0},
		"NoKeys":          {setting{Loop: hourly(0)}, 0},
		"OnlyKeyIsBad":    {setting{Loop: hourly(0), customers: 1, shards: 3, paged: true, fault: failing(allWork)}, 0},
	} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, test.setting, func(t *testing.T, f *fleet) {
				time.Sleep(45 * time.Second)
				before := f.tally(nil)
				for i := range 3 {
					if took := f.restart(i, test.fault, time.Minute); took > 30*time.Second {
						t.Errorf("node %d was ready after %v", i, took)
					}
					time.Sleep(5 * time.Second)
				}
				if got := f.tally(nil); got.repeats-before.repeats > test.wantRepeats {
					t.Errorf("got %+v after %+v, want at most %d repeats", got, before, test.wantRepeats)
				}
				if test.fault != nil {
					f.wantHealth(node.VerdictHealthy, "keeps failing for key")
				} else {
					f.wantHealth(node.VerdictHealthy, "")
				}
			})
		})
	}
}

// A round of 100 s serves each key through nine restarts, and no call is cut off.
func TestLoop_RestartsInRound(t *testing.T) {
	for title, partitions := range map[string]int{"Shards": 0, "Pool": 12} {
		s := setting{Loop: sweep.Loop{Every: day, Concurrency: 2}, customers: 1200, work: 500 * time.Millisecond, partitions: partitions, paged: true}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				for i := range 9 {
					time.Sleep(15 * time.Second)
					f.restart(i%3, nil, 2*time.Second)
				}
				if got := f.tally(nil); got.never > 0 || got.calls != f.customers || got.peak > 2 {
					t.Errorf("got %+v, want one call for each key, two at a time", got)
				}
			})
		})
	}
}

// A crash repeats at most 10 s of the node's work, in the same round.
func TestLoop_Crash(t *testing.T) {
	withFleet(t, setting{Loop: hourly(2), customers: 3000, work: 100 * time.Millisecond}, func(t *testing.T, f *fleet) {
		time.Sleep(39 * time.Second)
		f.kill(2)
		got := f.awaitServed(2*time.Minute, nil)
		if got.repeats > 210 || got.most > 2 {
			t.Errorf("got %+v, want at most 210 repeats", got)
		}
	})
}

// In a daily round, a shard that has finished does not vouch for a broken release beside a shard that has not.
func TestLoop_BrokenReleaseInRound(t *testing.T) {
	l := sweep.Loop{Every: day, Concurrency: 2, Timeout: 20 * time.Second}
	withFleet(t, setting{Loop: l, shards: 12, customers: 2400, work: time.Second, manual: true}, func(t *testing.T, f *fleet) {
		small := map[int]int{} // one shard of each node, so that any node's share also has unfinished shards
		f.keepKeys(func(shard, owner int, key string) bool {
			small[owner] = cmp.Or(small[owner], shard)
			return small[owner] != shard || key < customer(60)
		})
		f.startAll()
		time.Sleep(40 * time.Second)
		if took := f.restart(2, hanging(workOn2), time.Minute); took < time.Minute {
			t.Errorf("the broken process was ready after %v", took)
		}
	})
}

// A release that fails for each key that needs work stays unready, although Do succeeds for each repeated key.
func TestLoop_BrokenReleaseBesideGuard(t *testing.T) {
	long := setting{Loop: hourly(2), customers: 3000, work: 200 * time.Millisecond}
	broken := failing(workOn2)
	for title, test := range map[string]struct {
		setting
		replace func(f *fleet)
	}{
		"RoundIsNear": {setting{Loop: sweep.Loop{Every: time.Minute}, customers: 300}, func(f *fleet) { f.restart(2, broken, 0) }},
		"InRound":     {long, func(f *fleet) { f.restart(2, broken, 0) }},
		"SmallShardHasFinished": {long, func(f *fleet) {
			small := map[int]int{}
			f.redeclare(func() {
				f.keepKeys(func(shard, owner int, key string) bool {
					small[owner] = cmp.Or(small[owner], shard)
					return small[owner] != shard || key < customer(60)
				})
			})
			f.restart(2, broken, 0)
		}},
		"RoundIsListedAgain": {long, func(f *fleet) {
			f.paged = true
			f.restart(2, broken, 0)
		}},
	} {
		test.guard = true
		t.Run(title, func(t *testing.T) {
			withFleet(t, test.setting, func(t *testing.T, f *fleet) {
				time.Sleep(15 * time.Second)
				test.replace(f)
				if took := f.awaitReady(2, 80*time.Second); took < 80*time.Second {
					t.Errorf("the broken process was ready after %v", took)
				}
				f.awaitServed(3*time.Minute, nil) // The work has moved.
			})
		})
	}
}

// A broken release that lists the round again stays unready, however many repeated keys succeed, and in any order.
func TestLoop_BrokenReleaseListsAgain(t *testing.T) {
	for title, compare := range map[string]func(a, b string) int{
		"SameOrder":   strings.Compare,
		"Interleaved": func(a, b string) int { return strings.Compare(b[4:], a[4:]) },
	} {
		s := setting{Loop: sweep.Loop{Every: day, Concurrency: 4}, shards: 3, customers: 9000, work: 100 * time.Millisecond}
		s.declare = func(f *fleet, l *sweep.Loop) {
			if f.paged {
				order := slices.SortedStableFunc(slices.Values(f.keys), compare)
				l.Page = func(_ context.Context, p sweep.Part, after string) ([]string, error) {
					rest := slices.Clone(order[slices.Index(order, after)+1:])
					return slices.DeleteFunc(rest, func(key string) bool { return node.ShardOf(key, 3) != p.Index() }), nil
				}
			}
			do := l.Do
			l.Do = func(ctx context.Context, p sweep.Part, key string) error {
				if f.hasSucceeded(key, p.Round()) {
					time.Sleep(50 * time.Millisecond) // The guarded statement finds nothing to do.
					return nil
				}
				return do(ctx, p, key)
			}
		}
		t.Run(title, func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) {
				time.Sleep(35 * time.Second)
				f.paged = true
				if took := f.restart(2, failing(workOn2), 40*time.Second); took < 40*time.Second {
					t.Errorf("a broken process was ready after %v: %+v", took, f.tally(nil))
				}
			})
		})
	}
}
