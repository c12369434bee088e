//go:build integration

package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// Under a service with a schedule, a doubled pool, tasks and entities, a shard continues empty, from an old
// copy or from a backup. No process exits, all work continues, and holds stay exclusive.
func TestLostWrites(t *testing.T) {
	first, last := seeds(t, 1, 40)
	for _, from := range []string{"empty", "copy", "backup"} {
		for seed := first; seed <= last; seed++ {
			t.Run(fmt.Sprint(from, "/seed=", seed), func(t *testing.T) {
				t.Parallel()
				var events history.Log
				synctest.Test(t, func(t *testing.T) { runLostWrites(t, from, seed, &events) })
				found := violations(events.Events())
				// These two checks assume that no acknowledged write is lost.
				delete(found, "entity sums")
				delete(found, "cron in order")
				for checker, all := range found {
					t.Errorf("violation of %q: %s", checker, all[0].Text)
				}
			})
		}
	}
}

// runLostWrites loses the whole service for odd seeds, and only its later changes for even seeds.
func runLostWrites(t *testing.T, from string, seed uint64, events *history.Log) {
	const nodes = 5
	s, shards := &fullService{deployed: make(chan struct{})}, int(1+seed/2%2)
	s.partitions.Store(2)
	v := newVirtualCluster(t, nodes, nodetest.Options{Shards: shards, Seed: seed}, events, s.declare)
	v.c.AwaitReady()
	if seed%2 == 0 {
		s.deploy()
	}
	replicas := v.c.Replicas(1)
	operator := v.c.Node(slices.IndexFunc([]int{0, 1, 2, 3, 4}, func(i int) bool { return !slices.Contains(replicas, i) }))
	options, lost := &node.RecoveryOptions{AllowEmpty: from == "empty"}, replicas
	switch from {
	case "backup":
		var file bytes.Buffer
		_, err := operator.Backup(t.Context(), &file, nil)
		v.must(err)
		options.Backup = bytes.NewReader(file.Bytes())
	case "copy":
		v.crash(replicas[0], false)
		lost = replicas[1:]
	}
	if seed%2 == 1 {
		s.deploy()
	}
	for range 2 {
		s.partitions.Store(2 * s.partitions.Load())
		p, err := pool.Open(t.Context(), operator, "workers", int(s.partitions.Load()))
		v.must(err)
		p.Close()
		time.Sleep(2 * time.Second)
	}

	for _, i := range lost {
		v.crash(i, true)
		v.c.Wipe(i)
	}
	for _, i := range replicas { // These processes wait in their set-up, with the doubled number.
		v.must(v.Start(i))
	}
	time.Sleep(12 * time.Second)
	runs := s.cronRuns.Load()
	plan, err := operator.PlanRecovery(t.Context(), options)
	v.must(err)
	if !slices.ContainsFunc(plan.Shards, func(x node.ShardRecovery) bool { return x.Shard == 1 && x.From == from }) {
		t.Fatalf("got the plan %+v, want shard 1 from %s", plan.Shards, from)
	}
	v.must(operator.Recover(t.Context(), plan.Confirmation, options))
	time.Sleep(8 * time.Second)
	if operator.Shard("schedule").JobsHeld() && s.cronRuns.Load() != runs {
		t.Error("the schedule ran before jobs were resumed")
	}
	v.must(operator.ResumeJobs(t.Context()))
	// Without a duration, a schedule only waits for the progress of all activities.
	healing := &schedule.Schedule{Cluster: v, Nodes: nodes, Shards: shards, RecoverWithin: time.Minute, Log: events, Now: v.now, Logf: t.Logf}
	v.must(healing.Run(t.Context()))
}

// A fullService is a workload that behaves like a program on package app. It opens everything once, and its
// process exits when any part returns.
type fullService struct {
	deployed   chan struct{}
	partitions atomic.Int32 // what a starting process requests
	cronRuns   atomic.Int32
}

func (s *fullService) deploy() {
	close(s.deployed)
	time.Sleep(8 * time.Second)
}

func (s *fullService) declare(c *workload.Client) {
	c.Go(func(ctx context.Context) {
		select {
		case <-s.deployed:
		case <-ctx.Done():
		}
		parts, running := errgroup.WithContext(ctx)
		parts.Go(func() error { return s.setUp(running, c, parts) }) // All parts stop with running.
		err := parts.Wait()
		if c.Pause(ctx, time.Second) { // The context of a killed process ends just after its node.
			c.Record(history.Event{Kind: history.Crashed, Note: fmt.Sprint(err)})
		}
	})
}

func (s *fullService) setUp(ctx context.Context, c *workload.Client, parts *errgroup.Group) error {
	scheduled := c.Activity(history.NoNode, "cron")
	parts.Go(func() error {
		c.Cron(ctx, true, func(context.Context) error {
			s.cronRuns.Add(1)
			scheduled(c.Now())
			return nil
		})
		return fmt.Errorf("cron.Run has returned on node %d", c.Node)
	})
	workers, err := pool.Open(ctx, c.N, "workers", int(s.partitions.Load()))
	if err != nil {
		return err
	}
	parts.Go(func() error {
		return workers.Own(ctx, nil, func(ctx context.Context, part *pool.Partition) error {
			defer c.Track(history.PartitionName("workers", part.Index(), part.Of()), part.Shard().ID(), part)()
			key := fmt.Sprint("partition ", part.Index())
			return repeatActivity(ctx, c, history.NoNode, key, func() bool { return c.Guarded(ctx, key, part.Shard().ID(), part) })
		})
	})
	for name, o := range map[string]*task.Options{"shards": nil, "pool": {Pool: workers}, "keys": {PerKey: true}} {
		if err := startTaskSet(ctx, c, parts, name, o); err != nil {
			return err
		}
	}
	for name, partitions := range map[string]int{"ledgers": 0, "pooled ledgers": 2} {
		ledgers, err := c.OpenLedgers(ctx, name, partitions)
		if err != nil {
			return err
		}
		parts.Go(func() error { return ledgers.Serve(ctx) })
		parts.Go(func() error {
			return repeatActivity(ctx, c, c.Node, name, func() bool {
				ledger, ok := ledgers.Call(ctx, fmt.Sprint(rand.IntN(2)), true)
				return ok && ledger.Rung > 0
			})
		})
	}
	return nil
}

// startTaskSet runs a set with one key. A recovery can lose that key, so the service keeps supplying it.
func startTaskSet(ctx context.Context, c *workload.Client, parts *errgroup.Group, name string, o *task.Options) error {
	set, err := task.Open[int](ctx, c.N, name, o)
	if err != nil {
		return err
	}
	parts.Go(func() error {
		return repeatActivity(ctx, c, c.Node, "keys of "+name, func() bool { return set.Replace(ctx, map[string]int{name: 0}) == nil })
	})
	parts.Go(func() error {
		return set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error {
			hold := history.TaskName(name, t.Key)
			defer c.Track(hold, 0, t)()
			return repeatActivity(ctx, c, history.NoNode, hold, func() bool { return c.Guarded(ctx, hold, c.N.Shard(t.Key).ID(), t) })
		})
	})
	return nil
}

// repeatActivity is workload.Client.Loop for an activity that begins while the workloads run.
func repeatActivity(ctx context.Context, c *workload.Client, at int, name string, round func() bool) error {
	progress := c.Activity(at, name)
	for c.Pause(ctx, time.Second) {
		began := c.Now()
		if round() {
			progress(began)
		}
	}
	return context.Cause(ctx)
}
