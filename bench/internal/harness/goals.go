package harness

import (
	"fmt"
	"strings"
	"time"
)

// Goals are the project's performance targets. Each is printed with its measurement, met or not.

// A ratioGoal requires oarlock to be better than another system by a given factor.
type ratioGoal struct {
	than string
	Case
	least float64
}

func ratioGoals() []ratioGoal {
	of := func(than, workload, placement string, shards, clients, bytes int, least float64) ratioGoal {
		return ratioGoal{than, Case{Workload: workload, Placement: placement, Nodes: 3, Shards: shards, Clients: clients, Bytes: bytes}, least}
	}
	d := defaults()
	return []ratioGoal{
		of("etcd", Put, Owner, 1, 1, 64, 1.2), of("etcd", Put, Owner, 1, 64, 64, 4), of("etcd", Put, Owner, 1, 512, 64, 10), of("etcd", Put, Spread, 1, 512, 64, 5),
		of("dragonboat", Put, Owner, 1, 64, 64, 1), of("dragonboat", Put, Owner, 1, 512, 64, 1.3),
		of("etcd", Put, Owner, 16, 512, 64, 3), of("etcd", Put, Spread, 16, 512, 64, 3),
		of("etcd", Lock, Owner, 1, 1, 0, 1.2), of("etcd", Lock, Owner, 1, 64, 0, 5), of("etcd", Lock, Owner, 1, 512, 0, 10),
		of("etcd", Handoff, Spread, 1, 3, 0, 3), of("etcd", Handoff, Spread, 1, 65, 0, 3),
		of("etcd", Get, Owner, 1, 1, 64, 100), of("etcd", Get, Spread, 1, 1, 64, 1.5),
		of("etcd", Put, Spread, 16, 64, 64, 2), of("etcd", Lock, Spread, 16, 64, 0, 2.5),
		{"etcd", d.timing(TakeoverOwner), 1}, {"etcd", d.timing(Found), 1}, {"etcd", d.timing(Restart), 1 / 1.2}, {"etcd", d.timing(Handover), 1 / 1.5},
		{"etcd", Case{Workload: IdleCPU, Nodes: d.Nodes, Shards: d.Shards}, 1},
		{"etcd", Case{Workload: UnusedCPU, Nodes: d.Nodes, Shards: 128}, 1 / 1.5},
		of("etcd", PutOn, Owner, 1, 512, 1024, 2),
		{"etcd", Case{Workload: IdleMemory, Nodes: d.Nodes, Shards: d.Shards}, 1},
	}
}

// A timeGoal is an upper limit on a value or on the p99 of a duration.
type timeGoal struct {
	workload string
	election time.Duration // 0: any
	most     time.Duration
	median   bool // most limits the median instead
	value    float64
}

func timeGoals(ttl time.Duration) []timeGoal {
	return []timeGoal{
		{workload: TakeoverOwner, election: time.Second, most: 1200 * time.Millisecond},
		{workload: TakeoverSilent, election: time.Second, most: 1800 * time.Millisecond},
		{workload: TakeoverOwner, election: 300 * time.Millisecond, most: 1500 * time.Millisecond},
		{workload: TakeoverLock, election: time.Second, most: ttl + 1300*time.Millisecond},
		{workload: Handover, election: time.Second, most: 25 * time.Millisecond, median: true},
		{workload: IdleCPU, value: 2},
	}
}

// goals prints each goal for which something was measured.
func (r *report) goals(w *strings.Builder, rows []Row) {
	if r.systems[0].Name != "oarlock" {
		return
	}
	fmt.Fprintf(w, "\nGOALS of %s\n\n", r.systems[0].Name)
	for _, g := range ratioGoals() {
		if median, _, _ := r.results.ratio(g.Case, r.systems[0].Name, g.than); median > 0 {
			fmt.Fprintf(w, "%s\tvs %s: at least %s\t%s\t%s\n", g.label(), g.than, times(g.least), times(median), verdict(median >= g.least))
		}
	}
	r.newKeyGoals(w)
	for _, g := range timeGoals(defaults().TTL) {
		for _, row := range rows {
			if row.System != r.systems[0].Name || row.Workload != g.workload || g.election > 0 && row.ElectionMs != g.election.Milliseconds() {
				continue
			}
			if g.value > 0 {
				fmt.Fprintf(w, "%s\tat most %.3g %s\t%.3g\t%s\n", row.label(), g.value, row.Unit, row.Value, verdict(row.Value <= g.value))
				continue
			}
			quantile, took := "p99", row.P99
			if g.median {
				quantile, took = "p50", row.P50
			}
			fmt.Fprintf(w, "%s\t%s at most %v\t%s\t%s\n", row.label(), quantile, g.most, ofMicros(took), verdict(took <= micros(g.most)))
		}
	}
}

// newKeyShare is the goal for the rate of new keys, as a share of the rate of rewrites.
const newKeyShare = 0.7

// newKeyGoals compares each load of new keys with the same load of rewrites.
func (r *report) newKeyGoals(w *strings.Builder) {
	for _, k := range r.results.order {
		if k.system != r.systems[0].Name || k.Workload != PutNew {
			continue
		}
		if median, low, high := r.results.compare(k, key{k.system, k.as(Put)}); median > 0 {
			fmt.Fprintf(w, "%s\tvs %s: at least %s\t%s (%s to %s)\t%s\n",
				k.label(), Put, times(newKeyShare), times(median), times(low), times(high), verdict(median >= newKeyShare))
		}
	}
}

func verdict(met bool) string {
	if met {
		return "met"
	}
	return "MISSED"
}
