package harness

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// failover returns the plan that measures each kind of departure 20 times.
func failover() plan {
	return plan{name: "failover", rounds: 5, limit: time.Hour, batches: func(plan) []batch { return faults(4) }}
}

// faults returns the batches that measure each kind of departure n times in a round.
func faults(n int) []batch {
	both := []string{"oarlock", "etcd"}
	// etcd raises a TTL to one and a half election timeouts, rounded up to seconds.
	shortTTL, shortest := defaults(), defaults()
	shortTTL.TTL = 2 * time.Second
	shortest.TTL, shortest.Election = time.Second, 300*time.Millisecond
	crashes := func() []measure {
		return []measure{departures(n, killed), departures(n, frozen), departures(n, killedLeader)}
	}
	return []batch{
		{name: "faults", spec: defaults(), only: both, sleeps: true, cold: true, measures: crashes()},
		{name: "faults, etcd's shortest TTL", spec: shortTTL, only: []string{"etcd"}, sleeps: true, cold: true, measures: crashes()},
		{name: "faults, shortest timeouts", spec: shortest, only: both, sleeps: true, cold: true, measures: crashes()},
		{name: "handover", spec: defaults(), only: both, cold: true, measures: []measure{departures(n, graceful)}},
	}
}

// groups splits a batch's turns into groups that run at the same time. A group has several turns
// only if the batch mostly sleeps, and those turns are of one system.
func (r *runner) groups(b batch) (groups [][]turn) {
	turns := r.turns(b)
	if !b.sleeps || r.clusters <= 1 {
		return slices.Collect(slices.Chunk(turns, 1))
	}
	for _, s := range r.systems {
		own := slices.DeleteFunc(slices.Clone(turns), func(t turn) bool { return t.system.Name != s.Name })
		groups = slices.AppendSeq(groups, slices.Chunk(own, r.clusters))
	}
	return groups
}

// takeAll runs the turns at the same time, and returns the error of each. The clusters are
// bootstrapped one after another, so that no two of them choose the same ports.
func (r *runner) takeAll(ctx context.Context, turns []turn) []error {
	errs := make([]error, len(turns))
	clusters, parts := make([]*cluster, len(turns)), make([]*results, len(turns))
	for i, t := range turns {
		parts[i] = newResults()
		parts[i].begin(t.round)
		errs[i] = r.progress.do(t, bootstrapStep, func() (err error) {
			clusters[i], err = r.bootstrap(ctx, t)
			return err
		})
	}
	_ = proc.Together(len(turns), func(i int) error {
		if errs[i] == nil {
			errs[i] = r.take(ctx, turns[i], clusters[i], parts[i])
		}
		return nil
	})
	for _, part := range parts {
		r.results.merge(part)
	}
	return errs
}
