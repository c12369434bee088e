//go:build integration

package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/check"
	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	virtualLoad     = 0.5
	virtualDuration = 16 * time.Second
)

// seeds returns the range of seeds to run. OARLOCK_SEEDS is one seed, or a range such as 1-100.
// Without it, the arguments say how many seeds run. A test without seeds is skipped. Under replay, only
// the seed of that command runs.
func seeds(t *testing.T, usual, nightly uint64) (first, last uint64) {
	text := os.Getenv("OARLOCK_SEEDS")
	if underReplay() {
		text = os.Getenv("OARLOCK_SEED")
	}
	if text == "" && os.Getenv("OARLOCK_NIGHTLY") != "" {
		return 1, nightly
	} else if text == "" {
		if usual == 0 {
			t.Skip("the runs are long: set OARLOCK_SEEDS, or use the targets nightly-virtual-*")
		}
		return 1, usual
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.ParseUint(from, 10, 32)
	last, err2 := strconv.ParseUint(to, 10, 32)
	if err1 != nil || err2 != nil || last < first {
		t.Fatalf("OARLOCK_SEEDS is %q: give a seed or a range, such as 7 or 1-100", text)
	}
	return first, last
}

// underReplay reports whether the command in node/nodetest/replay runs the tests.
func underReplay() bool { return os.Getenv("OARLOCK_REPLAY") != "" }

// checkHistory checks the history that run records, and explains a failure.
func checkHistory(t *testing.T, seed uint64, run func(*history.Log)) {
	var events history.Log
	defer func() { // also runs after a fatal error in the bubble
		h := events.Events()
		for checker, found := range violations(h) {
			violate(t, checker, "%s", found[0].Text)
		}
		if t.Failed() {
			explain(t, seed, h)
		}
	}()
	run(&events)
}

// explain reports a failed seed, and keeps its timeline and history.
func explain(t *testing.T, seed uint64, h history.Events) {
	dir, err := outputDir("")
	if err == nil {
		_, err = report(log.New(t.Output(), "", 0), h, nil, fmt.Sprint("Virtual seed ", seed), dir)
	}
	if err != nil {
		t.Error(err)
	}
	if !underReplay() {
		t.Logf("seed %d failed. Goroutines are scheduled differently each time, so run it repeatedly:\n"+
			"OARLOCK_SEEDS=%[1]d go test -tags integration -count=20 -failfast -run %[2]s ./bench/chaos", seed, t.Name())
	}
}

// runVirtual runs a schedule on three nodes, after change has modified it.
func runVirtual(t *testing.T, events *history.Log, change func(*schedule.Schedule, *virtualCluster)) {
	synctest.Test(t, func(t *testing.T) {
		const seed = 1
		v := newVirtualCluster(t, 3, nodetest.Options{Shards: 1, Seed: seed, SnapshotEntries: 30}, events)
		s := v.schedule(seed)
		change(s, v)
		if err := s.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// schedule returns the seed's schedule of all faults.
func (v *virtualCluster) schedule(seed uint64) *schedule.Schedule {
	return &schedule.Schedule{
		Cluster: v, Nodes: len(v.members), Shards: v.shards, Faults: v.faults(), Seed: seed, Duration: virtualDuration,
		RecoverWithin: time.Minute, Log: v.log, Now: v.now, Logf: v.t.Logf,
	}
}

// violations returns the violations by the name of their checker.
func violations(h history.Events) map[string][]check.Violation {
	found := map[string][]check.Violation{}
	for _, r := range check.All(h) {
		if len(r.Violations) > 0 {
			found[r.Name] = r.Violations
		}
	}
	return found
}

// A partitioned owner whose clock stands really breaks the guarantees. The workloads and checkers
// notice that, unless the history says that a clock was wrong. Fencing still holds.
func TestChecks_FindAnOwnerWithAFrozenClock(t *testing.T) {
	t.Parallel()
	var events history.Log
	runVirtual(t, &events, func(s *schedule.Schedule, v *virtualCluster) {
		s.Duration = 2 * time.Second
		s.Faults = []schedule.Fault{breaksClock(fault("frozen owner", func(schedule.Target) {
			time.Sleep(5 * time.Second) // until the owners have settled
			owner := v.c.AwaitOwner(1)
			v.c.Isolate(owner)
			v.c.Freeze(owner)
			time.Sleep(10 * time.Second)
			v.c.Thaw(owner)
			v.c.Heal()
		}, nil))}
	})
	h := events.Events()
	if found := violations(h); len(found) > 0 {
		t.Errorf("got %v, want no violation while a clock is known to be wrong", found)
	}
	for _, e := range h.Of(history.BadClock) {
		e.Kind = ""
	}
	found := violations(h)
	for _, name := range []string{"no overlap", "linearizability"} {
		if found[name] == nil {
			t.Errorf("got %v, want a violation of %q", found, name)
		}
	}
}

// A fault that is never healed fails the recovery check, which names the node.
func TestChecks_FindANodeThatDoesNotRecover(t *testing.T) {
	t.Parallel()
	var events history.Log
	runVirtual(t, &events, func(s *schedule.Schedule, v *virtualCluster) {
		s.RecoverWithin = 15 * time.Second
		s.Faults = []schedule.Fault{fault("lasting partition", func(schedule.Target) { v.c.Isolate(2) }, nil)}
	})
	found := violations(events.Events())
	if v := found["recovery"]; len(found) != 1 || len(v) != 1 || !strings.Contains(v[0].Text, "node 2: write shard 1") {
		t.Errorf("got %v, want only that node 2 did not recover", found)
	}
}
