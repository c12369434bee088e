//go:build integration

package sweep_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/sweep"
)

// A story of TestLoop_Invariant adapts a random setting, and returns what happens to the fleet. Node 0 stays up,
// because the auditor reads through it.
type story func(s *setting, r *rand.Rand) (play func(a *auditor))

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func seconds(r *rand.Rand, least, most int) time.Duration {
	return time.Duration(least*1000+r.IntN((most-least)*1000)) * time.Millisecond
}

// replace restarts a node, and returns how long it took to get ready, or limit.
func (a *auditor) replace(i int, next fault, limit time.Duration) time.Duration {
	a.restart(i, next, 0)
	a.follow(a.Node(i))
	return a.awaitReady(i, limit)
}

func (a *auditor) crash(i int, down time.Duration) {
	a.kill(i)
	time.Sleep(down)
	a.Restart(i)
	a.follow(a.Node(i))
	a.start(i)
}

// randomFaults mixes outages, bad keys and slow keys with crashes, and with releases that change the declaration.
func randomFaults(_ *setting, r *rand.Rand) func(*auditor) {
	return func(a *auditor) {
		for range 8 {
			name, next := randomFault(r)
			a.setFault(next)
			time.Sleep(seconds(r, 0, 30))
			a.t.Logf("%v: %s", time.Now().Format(time.TimeOnly), name)
			a.disturb(r, next)
			time.Sleep(5 * time.Second)
		}
	}
}

// disturb restarts a node, crashes it, gives it another declaration, or does nothing.
func (a *auditor) disturb(r *rand.Rand, current fault) {
	i, event := 1+r.IntN(2), r.IntN(4)
	a.t.Logf("%v: event %d on node %d", time.Now().Format(time.TimeOnly), event, i)
	switch event {
	case 0:
		a.replace(i, current, 0)
	case 1:
		a.crash(i, seconds(r, 0, 10))
	case 2:
		a.paged = !a.paged
		a.Concurrency = 2 + r.IntN(8)
		a.replace(i, current, 0)
	}
}

// randomFault returns an outage, a broken node, bad keys, slow keys, or no fault.
func randomFault(r *rand.Rand) (name string, _ fault) {
	suffix := fmt.Sprint(r.IntN(10))
	first := customer(r.IntN(400))
	last := customer(r.IntN(400))
	broken := r.IntN(3)
	selectors := []selector{
		everything, allWork,
		func(_ int, key string) bool { return key == "" },
		func(i int, _ string) bool { return i == broken },
		func(_ int, key string) bool { return strings.HasSuffix(key, suffix) },
		func(_ int, key string) bool { return key >= min(first, last) && key <= max(first, last) },
		func(int, string) bool { return rand.N(4) == 0 },
		func(int, string) bool { return false },
	}
	slow := func(selected selector) fault {
		return func(ctx context.Context, i int, key string) error {
			if selected(i, key) {
				syncx.Sleep(ctx, rand.N(3*time.Second))
			}
			return nil
		}
	}
	kinds := []func(selector) fault{failing, hanging, panicking, slow}
	kind, selected := r.IntN(len(kinds)), r.IntN(len(selectors))
	return fmt.Sprintf("kind %d for selector %d", kind, selected), kinds[kind](selectors[selected])
}

// changingBadKeys lets other keys fail in each few rounds, beside crashes and releases. Every round serves every
// key that can succeed during that round, also a key that was reported in the round before.
func changingBadKeys(s *setting, r *rand.Rand) func(*auditor) {
	s.Every = time.Minute
	s.work = 50 * time.Millisecond
	s.Timeout = time.Second        // One call for each hanging key must fit into a round.
	const margin = 2 * time.Second // The fault changes this long before a round.
	return func(a *auditor) {
		round := time.Now().Truncate(a.Every).Add(a.Every)
		time.Sleep(time.Until(round) - margin)
		for range 4 {
			suffix := fmt.Sprint(r.IntN(10))
			isBad := func(key string) bool { return strings.HasSuffix(key, suffix) }
			kind := r.IntN(3)
			a.t.Logf("%v: kind %d for the suffix %s", time.Now().Format(time.TimeOnly), kind, suffix)
			next := []func(selector) fault{failing, hanging, panicking}[kind](workFor(isBad))
			a.setFault(next)
			for range 1 + r.IntN(3) {
				time.Sleep(time.Until(round) + seconds(r, 0, 5))
				a.disturb(r, next)
				time.Sleep(time.Until(round.Add(a.Every)) - margin)
				for _, key := range a.keys {
					if !isBad(key) && !a.hasHad(key, round, a.Every) {
						a.t.Fatalf("the round of %v has not served %s, while the keys that end in %s fail", round, key, suffix)
					}
				}
				round = round.Add(a.Every)
			}
		}
	}
}

// partialOutage fails thousands of keys of each shard in a daily round, and perhaps moves them meanwhile.
func partialOutage(s *setting, r *rand.Rand) func(*auditor) {
	s.Every = day
	s.Concurrency = 16
	s.customers = 12_000
	s.partitions = 0
	s.work = 20 * time.Millisecond
	down := failing(workFor(func(key string) bool { return key[5]%3 == 0 }))
	if s.guard { // A provider is down, and only the repeated keys succeed.
		down = failing(workFor(func(key string) bool { return key > customer(500) && key < customer(11_500) }))
	}
	s.fault = down
	return func(a *auditor) {
		time.Sleep(seconds(r, 20, 40))
		if r.IntN(2) == 0 {
			a.replace(1, down, 0)
		} else {
			a.crash(1, seconds(r, 0, 10))
		}
		time.Sleep(seconds(r, 10, 30))
	}
}

// brokenRelease starts a process that fails for each key that needs work, and that must not get ready.
func brokenRelease(s *setting, r *rand.Rand) func(*auditor) {
	s.Every = pick(r, 40*time.Second, time.Minute)
	s.guard = true
	s.work = 10 * time.Millisecond
	return func(a *auditor) {
		sleepUntil(a.Every + seconds(r, 3, 15))
		if took := a.replace(2, pick(r, failing, hanging, panicking)(workOn2), 90*time.Second); took < 90*time.Second {
			a.t.Errorf("a broken process was ready after %v", took)
		}
		a.replace(2, nil, 0)
	}
}

// loneBadKey rolls out a good release, while half of the parts have only one key, which is bad.
func loneBadKey(s *setting, r *rand.Rand) func(*auditor) {
	s.Every = pick(r, time.Hour, day)
	s.shards = 6
	s.partitions = 0
	s.customers = 60
	s.manual = true
	return func(a *auditor) {
		lone := map[int]string{} // by shard
		mixed := map[int]int{}   // by node
		a.keepKeys(func(shard, owner int, key string) bool {
			if mixed[owner] == 0 {
				mixed[owner] = shard
			}
			if mixed[owner] != shard && lone[shard] == "" {
				lone[shard] = key
			}
			return mixed[owner] == shard || lone[shard] == key
		})
		bad := pick(r, failing, hanging)(workFor(func(key string) bool { return lone[node.ShardOf(key, a.shards)] == key }))
		a.setFault(bad)
		a.startAll()
		time.Sleep(seconds(r, 50, 70))
		for _, i := range []int{1, 2} {
			if took := a.replace(i, bad, time.Minute); took > 30*time.Second {
				a.t.Errorf("the good process %d was ready after %v", i, took)
			}
		}
	}
}

// changedListing rolls out a change between Keys and Page in the middle of a daily round.
func changedListing(s *setting, r *rand.Rand) func(*auditor) {
	s.Every = day
	s.Concurrency = 2
	s.work = 500 * time.Millisecond
	s.paged = s.guard // The first two seeds go in both directions.
	return func(a *auditor) {
		time.Sleep(seconds(r, 5, 15))
		a.paged = !a.paged
		a.replace(1, nil, 0)
		a.replace(2, nil, 0)
	}
}

// missingWorker leaves the loop out on a node that runs another loop. The loop is late until that node runs it.
func missingWorker(s *setting, r *rand.Rand) func(*auditor) {
	s.partitions = 0
	s.work = 10 * time.Millisecond
	s.manual = true
	return func(a *auditor) {
		a.runOtherLoop()
		a.start(0)
		a.start(1)
		time.Sleep(seconds(r, 75, 100))
		a.wantLate(true, "without one worker")
		a.start(2)
		time.Sleep(30 * time.Second)
		a.wantLate(false, "with all workers")
	}
}

// listedOnce has other keys in each round, and an outage that is too short for a report. Each key is served.
func listedOnce(s *setting, r *rand.Rand) func(*auditor) {
	list := &reminders{perRound: 2 + r.IntN(10), listed: map[string]bool{}}
	s.Every = 5 * time.Second
	s.customers = 0
	s.work = 10 * time.Millisecond
	s.declare = list.declare
	return func(a *auditor) {
		time.Sleep(seconds(r, 10, 20))
		a.setFault(failing(allWork))
		time.Sleep(seconds(r, 11, 15))
		a.setFault(nil)
		time.Sleep(20 * time.Second)
		a.Await("all listed keys to be served", func() bool { return len(list.unserved(a.fleet)) == 0 })
	}
}

// inBatches tells a story with DoBatch.
func inBatches(tell story) story {
	return func(s *setting, r *rand.Rand) func(*auditor) {
		s.Batch = 2 + r.IntN(30)
		return tell(s, r)
	}
}

// withPauses pauses the loop now and then during a story. No call begins a moment after a pause.
func withPauses(tell story) story {
	return func(s *setting, r *rand.Rand) func(*auditor) {
		play := tell(s, r)
		running, paused := seconds(r, 10, 40), seconds(r, 8, 20)
		return func(a *auditor) {
			ctx, stop := context.WithCancel(a.t.Context())
			n := a.Node(0)
			insist := func(command func(context.Context, *node.Node, string) error) {
				for command(a.t.Context(), n, a.Name) != nil && syncx.Sleep(a.t.Context(), time.Second) {
				}
			}
			calls := func() (count int) {
				a.locked(func() { count = a.calls })
				return count
			}
			var pausing sync.WaitGroup
			pausing.Go(func() { // Stops with ctx.
				for syncx.Sleep(ctx, running) {
					insist(sweep.Pause)
					time.Sleep(6 * time.Second) // A watch may have to move to another replica.
					before := calls()
					time.Sleep(paused - 6*time.Second)
					if got := calls() - before; got > 0 {
						a.t.Errorf("got %d calls in a pause, want none", got)
					}
					insist(sweep.Resume)
				}
			})
			defer pausing.Wait()
			defer stop()
			play(a)
		}
	}
}

// onSchedule tells a story with a Schedule. Afterwards, each key and Finished have had every round, in order.
func onSchedule(tell story) story {
	return func(s *setting, r *rand.Rand) func(*auditor) {
		s.Every = 0
		s.Schedule = cron.Every(night)
		s.work /= 3
		play := tell(s, r)
		return func(a *auditor) {
			play(a)
			a.setFault(nil)
			last := nightOf(time.Now())
			within(10*time.Minute, func() bool {
				got := a.summary()
				return nightOf(got.Next) > last && got.Failing == 0 && got.PartsFinished == got.Parts
			})
			var finished []int
			a.locked(func() {
				for _, s := range a.finished {
					finished = append(finished, nightOf(s.Round))
				}
			})
			a.wantEachNight("Finished", finished, last)
			for _, key := range a.keys {
				a.wantEachNight(key, a.nightsOf(key), last)
			}
		}
	}
}

// wantEachNight allows the repeats of a crash.
func (a *auditor) wantEachNight(name string, nights []int, last int) {
	reached := 0
	for _, n := range nights {
		if n > reached+1 || n < 1 {
			break
		}
		reached = max(reached, n)
	}
	if reached < last {
		a.t.Fatalf("%s: got the nights %v, want 1 to %d in order", name, nights, last)
	}
}
