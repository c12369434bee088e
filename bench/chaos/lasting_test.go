//go:build integration

package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// All work goes on during a lasting fault. Seed 1 has three nodes and the faults of the real lab.
// Other seeds vary the severity and the number of nodes. The runs are long, so they need
// OARLOCK_SEEDS or OARLOCK_NIGHTLY.
func TestLasting(t *testing.T) {
	first, last := seeds(t, 0, 12)
	for seed := first; seed <= last; seed++ {
		severity, nodes := schedule.Severity(1), []int{5, 3, 3, 3}[seed%4]
		if seed != 1 {
			severity = schedule.Severity(0.6 + 0.9*rand.New(rand.NewPCG(seed, 0)).Float64())
		}
		faults := func(v *virtualCluster) []schedule.LastingFault {
			return append(v.lastingFaults(severity), severity.AllSlowDisks(v.slowDisk), schedule.FailingWork(v.failWork))
		}
		for i, f := range faults(nil) {
			t.Run(fmt.Sprint(f.Name, "/seed=", seed), func(t *testing.T) {
				t.Parallel()
				shards := 3
				if f.Name == history.FailingWork {
					shards = 3 * nodes // A single failing shard would look like a bad key.
				}
				h := runLasting(t, nodes, shards, seed, append(workload.All(), workload.Steady), func(s *schedule.Schedule, v *virtualCluster) {
					s.Lasting = &faults(v)[i]
				})
				t.Log(strings.Join(summarizeLasting(h), "\n"))
				if t.Failed() || len(violations(h)) > 0 {
					explain(t, seed, h)
				}
			})
		}
	}
}

// runLasting runs a lasting fault, which choose sets, and returns the history.
func runLasting(t *testing.T, nodes, shards int, seed uint64, workloads []func(*workload.Client), choose func(*schedule.Schedule, *virtualCluster)) history.Events {
	var events history.Log
	synctest.Test(t, func(t *testing.T) {
		// nodetest hashes each replica with its history every second.
		shortHistory := func(_ int, c *node.Config) { c.History = 200 }
		o := nodetest.Options{Shards: shards, Seed: seed, SnapshotEntries: 1000, Config: shortHistory}
		v := newVirtualCluster(t, nodes, o, &events, workloads...)
		s := &schedule.Schedule{
			Cluster: v, Nodes: nodes, Shards: shards, Seed: seed, Duration: 100 * time.Second,
			RecoverWithin: time.Minute, Log: &events, Now: v.now, Logf: t.Logf,
		}
		choose(s, v)
		if err := s.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return events.Events()
}

func (v *virtualCluster) lastingFaults(s schedule.Severity) []schedule.LastingFault {
	return append(s.ProcessFaults(v, v.slowDisk), s.HardwareFaults(v)...)
}

func (v *virtualCluster) slowDisk(i int, delay time.Duration) { v.c.Disk(i).Slow(delay) }

func (v *virtualCluster) DegradeLinks(i int, delay time.Duration, loss float64) error {
	v.c.Heal()
	for k := range v.members {
		if k != i && delay > 0 {
			v.c.Delay(i, k, delay, 0)
		}
		if k != i && loss > 0 {
			v.c.Loss(i, k, loss)
		}
	}
	return nil
}

func (v *virtualCluster) LowDisk(i int, on bool) error {
	v.c.Disk(i).Low(on)
	return nil
}

// A lasting fault that costs the quorum fails the availability check for every class of work, and
// the cluster recovers afterwards.
func TestChecks_FindWorkThatHasStopped(t *testing.T) {
	t.Parallel()
	h := runLasting(t, 3, 1, 1, []func(*workload.Client){workload.Forwarding, workload.Steady}, func(s *schedule.Schedule, v *virtualCluster) {
		s.Duration, s.RecoverWithin = 11*time.Second, 30*time.Second
		killTwo := func(i int) error { v.Kill(i); v.Kill((i + 1) % 3); return nil }
		s.Lasting = &schedule.LastingFault{Name: "two dead", Phases: []schedule.Phase{{Begin: killTwo, Length: time.Hour}}}
	})
	wantViolation(t, h, "availability")
	got := fmt.Sprint(violations(h), summarizeLasting(h))
	for _, want := range []string{"shard 1 completed", "partition 15 completed", "schedule 1 completed", ": forward", "worst shard 0.0%"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from %s", want, got)
		}
	}
}

// The availability check draws its lines at the documented figures. The fault lasts from 10 s to
// 170 s, and is measured from 70 s.
func TestChecks_Availability(t *testing.T) {
	for name, c := range map[string]struct {
		fault, class string
		from, to     time.Duration // the seconds without a beat
		want         string
	}{
		"OneSecondMissed":  {"dead", history.ShardWork, 80, 81, ""},
		"TwoSecondsMissed": {"dead", history.PartitionWork, 80, 82, "availability"},
		"NeverAgain":       {"dead", history.ShardWork, 10, 200, "availability"},
		"FirstMinute":      {"dead", history.ShardWork, 10, 70, ""},
		"SlowLeaderLeaves": {history.SlowLinks, history.ShardWork, 10, 25, ""},
		"SlowLeaderStays":  {history.SlowLinks, history.ShardWork, 10, 26, "availability"},
		"ScheduleIsLate":   {"dead", history.ScheduleWork, 80, 89, ""},
		"ScheduleStops":    {"dead", history.ScheduleWork, 159, 200, "availability"},
		"NoWork":           {"dead", history.ShardWork, 0, 200, "availability"},
	} {
		h := history.Events{
			{Kind: history.Fault, Name: c.fault, Start: 10 * time.Second, End: 170 * time.Second},
			{Kind: history.Measured, Name: c.fault, Start: 70 * time.Second, End: 170 * time.Second},
		}
		for at := time.Duration(0); at < 200*time.Second; at += time.Second / 2 {
			if second := at / time.Second; second < c.from || second >= c.to {
				h = append(h, &history.Event{Kind: history.Beat, Name: "work", Note: c.class, End: at})
			}
		}
		t.Run(name, func(t *testing.T) { wantViolation(t, h, c.want) })
	}
}

// A fault that all nodes share may slow the writes down, but must not end a hold.
func TestChecks_SharedFault(t *testing.T) {
	for name, c := range map[string]struct {
		interval, newHold time.Duration // in seconds; the measurement begins at 70
		want              string
	}{
		"Slow":           {10, 0, ""},
		"TooSlow":        {11, 0, "availability"},
		"LostAtTheOnset": {1, 20, ""},
		"LostLater":      {1, 100, "availability"},
	} {
		h := history.Events{{Kind: history.Measured, Value: history.AllNodes, Start: 70 * time.Second, End: 170 * time.Second}}
		for at, token := time.Duration(0), uint64(1); at < 200; at += c.interval {
			if at == c.newHold {
				token++
			}
			h = append(h, &history.Event{Kind: history.Beat, Name: "work", Note: history.ShardWork, Token: token, End: at * time.Second})
		}
		t.Run(name, func(t *testing.T) { wantViolation(t, h, c.want) })
	}
}
