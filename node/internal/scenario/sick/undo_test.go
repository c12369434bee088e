//go:build integration

package sick_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// If the peers have too few connections for a broken node's keys, the outage still ends with its cause.
func TestFailingWork_PeersAreFull(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		placement     workPlacement
		workers, keys int
		limits        workLimits
	}{
		"MostKeysFail":  {perKeyClients, 3, 18, workLimits{capacity: 7}},
		"SomeKeysFail":  {perKeyClients, 3, 18, workLimits{capacity: 8}},
		"PeersCollapse": {perKeyClients, 3, 18, workLimits{capacity: 7, collapses: true}},
		"Shards":        {ownShards, 3, 3, workLimits{capacity: 1}},
		"TwelveWorkers": {ownPartitions, 12, 36, workLimits{capacity: 3, collapses: true}},
	} {
		t.Run(name, func(t *testing.T) {
			withWorkers(t, c.placement, c.workers, nil, func(t *testing.T, r *workRig) {
				r.keys = c.keys
				r.warmUp()
				r.setLimits(c.limits)
				r.inflict(brokenOn(1))
				time.Sleep(30 * time.Second)
				if moves, _ := r.takeCounts(); moves == 0 {
					t.Fatal("no key has left the broken node")
				}
				r.setFault(brokenOn())
				r.within(80*time.Second, "all keys work", r.allWork)
				time.Sleep(5 * time.Second)
				r.takeCounts()
				r.wantCalm(20*time.Second, 0)
				r.wantHealth("")
			})
		})
	}
}

// A move is undone if it stops the keys of another set in the same pool.
func TestFailingWork_MoveHarmsAnotherSet(t *testing.T) {
	withWorkers(t, inPool, 2, nil, func(t *testing.T, r *workRig) {
		r.warmUp()
		r.setLimits(workLimits{capacity: len(r.workingOn(r.busiest()))})
		for _, i := range r.workers {
			go r.pools[i].Serve(t.Context(), func(ctx context.Context, p *pool.Partition) error { // Stops with the test.
				if i == 1 {
					return errPassword
				}
				return untilStopped(ctx, p)
			})
		}
		r.within(time.Minute, "the move stops keys", func() bool { return !r.allWork() })
		r.within(25*time.Second, "all keys work", r.allWork)
	})
}

// One tenant that turns bad returns no keys to a broken node.
func TestFailingWork_BadTenantUndoesNothing(t *testing.T) {
	withWorkers(t, perKeyClients, 3, nil, func(t *testing.T, r *workRig) {
		r.warmUp()
		bad := r.workingOn(1)[0]
		r.inflict(func(i int, key string) error {
			if i == 1 || key == bad {
				return errPassword
			}
			return nil
		})
		r.awaitUnfit(1)
		for range 120 {
			time.Sleep(time.Second)
			if down := r.keys - len(r.workingOn(r.workers...)); down > 2 {
				t.Fatalf("%d keys are down, want only the bad key and a trial", down)
			}
		}
	})
}

// A minor set that fails on two nodes of three moves no other set, pool or shard, and delays no schedule.
func TestFailingWork_OtherPlacementsStay(t *testing.T) {
	withWorkers(t, perKey, 3, func(c *node.Config) { c.Shards = 3 }, func(t *testing.T, r *workRig) {
		var starts atomic.Int32
		run := func(ctx context.Context) error {
			starts.Add(1)
			return untilStopped(ctx, 0)
		}
		ctx := t.Context()
		for i, n := range r.Nodes() { // The goroutines stop with the test.
			set, err := task.Open[int](ctx, n, "major", &task.Options{PerKey: true})
			r.must(err)
			for k := range 20 {
				r.must(set.Put(ctx, fmt.Sprint(i, "/", k), 0))
			}
			p, err := pool.Open(ctx, n, "major", 6)
			r.must(err)
			go set.Run(ctx, func(ctx context.Context, _ *task.Task[int]) error { return run(ctx) })
			go p.Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return run(ctx) })
			go n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { return run(ctx) })
		}
		r.warmUp()
		starts.Store(0)
		r.inflict(brokenOn(1, 2))
		r.awaitUnfit(1)
		r.awaitUnfit(2)
		r.within(10*time.Second, "all keys work", r.allWork)
		wantScheduledRunsOn(r, 1)
		r.wantHealth("is unfit for work")
		if got := starts.Load(); got > 0 {
			t.Errorf("%d healthy runs were started again, want none", got)
		}
	})
}

// wantScheduledRunsOn checks that a node takes runs of a schedule although there is a fit, more distant caller.
func wantScheduledRunsOn(r *workRig, unfit int) {
	fit := harness.AddClient(r.Cluster)
	for _, i := range r.workers {
		r.Delay(i, fit, 20*time.Millisecond, 0)
	}
	var runs atomic.Int32
	for _, i := range []int{unfit, fit} {
		go cron.Run(r.t.Context(), r.Node(i), "report", cron.Every(time.Second), nil, func(context.Context, cron.Job) error { // Stops with the test.
			if i == unfit {
				runs.Add(1)
			}
			return nil
		})
	}
	time.Sleep(5 * time.Second)
	runs.Store(0)
	r.within(5*time.Second, "the unfit node runs the schedule", func() bool { return runs.Load() >= 2 })
}

// A good rollout ends although keys cannot reconnect for a while after each stop.
func TestFailingWork_Cooldown(t *testing.T) {
	t.Parallel()
	for _, seconds := range []int{20, 12, 16, 30, 50}[:harness.Scale(1, 5)] {
		cooldown := time.Duration(seconds) * time.Second
		t.Run(cooldown.String(), func(t *testing.T) {
			withWorkers(t, perKeyClients, 3, nil, func(_ *testing.T, r *workRig) {
				r.warmUp()
				r.setLimits(workLimits{cooldown: cooldown})
				for _, i := range r.workers {
					r.replace(i, 0, brokenOn())
					r.within(5*time.Minute, "the node is ready", func() bool { return r.passes(i, "/readyz") })
				}
				time.Sleep(10 * time.Second)
				r.within(2*time.Minute, "all keys work", r.allWork)
			})
		})
	}
}
