//go:build integration

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// A setback is an outage after which shard 1 lacks the writes since beginSetback. The two nodes in
// others keep running.
type setback struct {
	*outage
	options *node.RecoveryOptions // nil for the survivor's copy
}

// beginSetback takes the state from which shard 1 will continue: "empty", "backup" or "copy".
func (c *outage) beginSetback(from string) setback {
	switch from {
	case "empty":
		return setback{c, &node.RecoveryOptions{AllowEmpty: true}}
	case "backup":
		return setback{c, &node.RecoveryOptions{Backup: c.backup()}}
	}
	c.kill(c.survivor)
	return setback{c, nil}
}

func (s setback) stopShard() {
	s.kill(s.Replicas(1)...)
	if s.options == nil {
		s.Restart(s.survivor)
		time.Sleep(5 * time.Second)
	}
	s.survivor = s.others[0]
}

func (s setback) recoverShard() {
	s.recover(s.options)
	time.Sleep(10 * time.Second)
}

// serve runs a part of a service, which must not return before the test ends.
func (c *outage) serve(what string, f func(context.Context) error) {
	c.background(func(ctx context.Context) {
		err := f(ctx)
		if ctx.Err() == nil {
			c.t.Errorf("%s has returned: %v", what, err)
		}
	})
}

func (c *outage) openPool(n *node.Node, name string, size int) *pool.Pool {
	c.t.Helper()
	p, err := pool.Open(c.t.Context(), n, name, size)
	c.must(err)
	return p
}

// Every package continues after a recovery has lost its records. Each part starts a service before the
// outage, and returns its checks.
func TestRecover_ServicesContinue(t *testing.T) {
	for _, from := range []string{"empty", "backup", "copy"} {
		t.Run(from, func(t *testing.T) {
			run(t, 6, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *outage) {
				n := c.Node(5)
				c.openPool(n, "workers", 2).Close()
				_, err := task.Open[int](t.Context(), n, "keys", nil) // Its placement changes later.
				c.must(err)
				s := c.beginSetback(from)
				// The set's leader would first wait a minute for a node that is down.
				harness.MustPut(t, n.ShardAt(1), keyspace.TaskSets+"keys", `{"per_key":true}`)
				checks := []func(){c.startWorkers(n), c.startBarriers(n), c.startHelpers(n), c.startSchedule(n)}
				time.Sleep(5 * time.Second)
				s.stopShard()
				s.recoverShard()
				for _, check := range checks {
					check()
				}
			})
		})
	}
}

// startWorkers doubles a pool twice, and runs entities and tasks in it.
func (c *outage) startWorkers(n *node.Node) (check func()) {
	t, workers := c.t, c.openPool(n, "workers", 4)
	c.must(workers.Resize(t.Context(), 8))
	kind, err := entity.Open[int](t.Context(), n, "counters", &entity.Options{Pool: workers})
	c.must(err)
	echo := entity.Define(kind, "echo", func(_ context.Context, _ *entity.Entity[int], v int) (int, error) { return v, nil })
	c.serve("Kind.Serve", kind.Serve)
	_, err = task.Open[int](t.Context(), n, "idle", &task.Options{OnDemand: true})
	c.must(err)
	var sets []*task.Set[int]
	var started atomic.Int32
	for name, o := range map[string]*task.Options{"pool": {Pool: workers}, "keys": {PerKey: true}} {
		set, err := task.Open[int](t.Context(), n, name, o)
		c.must(err)
		sets = append(sets, set)
		c.serve("Set.Run", func(ctx context.Context) error {
			return set.Run(ctx, func(context.Context, *task.Task[int]) error {
				started.Add(1)
				return nil
			})
		})
	}
	return func() {
		if names, err := pool.Names(t.Context(), n); !slices.Equal(names, []string{"workers"}) {
			t.Fatalf("got the pools %v, %v, want workers", names, err)
		}
		if p := c.openPool(c.node(), "workers", 0); p.InitialPartitions() != 2 || p.Partitions() != 8 {
			t.Errorf("got a pool that grew from %d to %d, want from 2 to 8", p.InitialPartitions(), p.Partitions())
		}
		if kinds, err := entity.Kinds(t.Context(), n); len(kinds) != 1 {
			t.Errorf("got the kinds %v, %v, want counters", kinds, err)
		}
		_, err := echo.Call(t.Context(), "key", 1)
		c.must(err)
		for name, want := range map[string]taskstore.Definition{"idle": {OnDemand: true}, "pool": {Pool: "workers"}, "keys": {PerKey: true}} {
			if got, err := taskstore.New(n, name).Definition(t.Context()); got != want {
				t.Errorf("set %s: got %+v, %v, want %+v", name, got, err, want)
			}
		}
		for _, set := range sets {
			c.must(set.Put(t.Context(), "key", 1))
		}
		c.Await("a task of each set", func() bool { return started.Load() == 2 })
	}
}

func (c *outage) startSchedule(n *node.Node) (check func()) {
	t, began := c.t, time.Now()
	var runs atomic.Int32
	var last time.Time
	o := &cron.Options{Start: began, Logger: slog.New(slog.DiscardHandler)}
	c.serve("cron.Run", func(ctx context.Context) error {
		return cron.Run(ctx, n, "billing", cron.Every(2*time.Second), o, func(_ context.Context, job cron.Job) error {
			if !last.IsZero() && job.Attempt == 1 && job.Due.Sub(last) != 2*time.Second {
				t.Errorf("got the due time %v after %v, want the next", job.Due, last)
			}
			last = job.Due
			runs.Add(1)
			return nil
		})
	})
	return func() {
		before := runs.Load()
		time.Sleep(3 * time.Second)
		status, err := cron.Get(t.Context(), n, "billing")
		c.must(err)
		if !status.Held || status.Completed == 0 || runs.Load() != before {
			t.Errorf("got %+v, want a held schedule with its completions", status)
		}
		c.must(n.ResumeJobs(t.Context()))
		c.Await("the missed runs", func() bool { return runs.Load() > before+10 })
	}
}

func (c *outage) startBarriers(n *node.Node) (check func()) {
	t, latchResult, barrierResult := c.t, make(chan error, 1), make(chan error, 1)
	latch, err := barrier.NewLatch(n, "loaded", 1)
	c.must(err)
	c.background(func(ctx context.Context) { latchResult <- latch.Wait(ctx) })
	c.background(func(ctx context.Context) {
		_ = barrier.Hold(ctx, n, "migration", func(context.Context, node.Token) error {
			barrierResult <- barrier.Wait(ctx, n, "migration")
			return errors.New("unfinished")
		})
	})
	return func() {
		harness.WantErr(t, "a lost barrier", <-barrierResult, barrier.ErrBroken)
		c.must(latch.CountDown(t.Context(), "part"))
		harness.WantErr(t, "a latch", <-latchResult, nil)
	}
}

// startHelpers uses the packages that store no definition.
func (c *outage) startHelpers(n *node.Node) (check func()) {
	t := c.t
	c.serve("discovery.Register", func(ctx context.Context) error {
		return discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: "127.0.0.1:80"}, nil)
	})
	list, err := discovery.Watch(t.Context(), n, "api", nil)
	c.must(err)
	t.Cleanup(list.Close)
	limiter, err := limit.New(n, "api", limit.Rate{Count: 1, Per: time.Second, Burst: 1}, nil)
	c.must(err)
	c.must(limiter.Wait(t.Context(), "key", 1))
	generator, err := ids.New(n, "orders", &ids.Options{Block: 1})
	c.must(err)
	first, err := generator.Next(t.Context())
	c.must(err)
	counter, err := crdt.NewCounter(n, "visits", time.Hour, nil)
	c.must(err)
	c.must(counter.Add("key", 1))
	return func() {
		if got := list.Instances(); len(got) != 1 || list.Err() != nil {
			t.Errorf("got the instances %v, %v, want one", got, list.Err())
		}
		c.must(limiter.Wait(t.Context(), "key", 1))
		if id, err := generator.Next(t.Context()); id <= first {
			t.Errorf("got the ID %d, %v after %d", id, err, first)
		}
		if got := counter.Value("key"); got != 1 {
			t.Errorf("got the count %d, want 1", got)
		}
	}
}

// A process that starts right after a recovery gets the definitions of a process that has yet to notice
// the recovery. Keepers without a watch stand for that process.
func TestRecover_NewProcessFindsDefinitions(t *testing.T) {
	run(t, 5, nil, func(t *testing.T, c *outage) {
		s, slow := c.beginSetback("empty"), c.Node(c.others[1])
		for key, value := range map[string]string{
			"oarlock/pool/workers/definition": `{"initial":3,"partitions":6}`,
			"oarlock/cron/billing/state":      `{"v":1,"paused":true}`,
			keyspace.Kinds + "counters":       `{"format":1,"pool":"workers","buckets":3}`,
			keyspace.TaskSets + "tenants":     `{"per_key":true}`,
		} {
			keeper := &definitions.Keeper{Node: slow, Shard: slow.ShardAt(1), Key: key}
			keeper.Assume([]byte(value))
			t.Cleanup(keeper.Register())
		}
		s.stopShard()
		c.recover(s.options)
		n := c.node()
		if got := c.openPool(n, "workers", 6).InitialPartitions(); got != 3 {
			t.Errorf("got a second pool with %d initial partitions, want 3", got)
		}
		_, err := entity.Open[int](t.Context(), n, "counters", nil)
		harness.WantErr(t, "another placement of the kind", err, entity.ErrMismatch)
		_, err = task.Open[int](t.Context(), n, "tenants", nil)
		c.must(err)
		if d, err := taskstore.New(n, "tenants").Definition(t.Context()); !d.PerKey {
			t.Errorf("got the set %+v, %v, want PerKey", d, err)
		}
		harness.WantErr(t, "cron", runIdleSchedule(t, n, "billing"), context.DeadlineExceeded)
		if status, err := cron.Get(t.Context(), n, "billing"); !status.Paused {
			t.Errorf("got the schedule %+v, %v, want its pause", status, err)
		}
	})
}

// runIdleSchedule calls cron.Run for five seconds.
func runIdleSchedule(t *testing.T, n *node.Node, name string) error {
	t.Helper()
	o := &cron.Options{Start: time.Now(), Logger: slog.New(slog.DiscardHandler)}
	return cron.Run(harness.Within(t, 5*time.Second), n, name, cron.Every(time.Hour), o, func(context.Context, cron.Job) error { return nil })
}

// The partitions in shards that keep their quorum run on while the pool's plan is lost.
func TestRecover_PoolKeepsItsPlan(t *testing.T) {
	run(t, 6, &nodetest.Options{Shards: 3, NoReplicas: 1}, func(t *testing.T, c *outage) {
		s, n, name := c.beginSetback("empty"), c.Node(5), "0"
		for i := 1; n.Shard(name).ID() != 1; i++ {
			name = fmt.Sprint(i)
		}
		workers := c.openPool(n, name, 3)
		var running, starts atomic.Int32
		c.serve("Pool.Own", func(ctx context.Context) error {
			return workers.Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error {
				starts.Add(1)
				running.Add(1)
				<-ctx.Done()
				running.Add(-1)
				return nil
			})
		})
		c.Await("all partitions", func() bool { return running.Load() == 3 })
		s.stopShard()
		stopped := 3 - running.Load()
		starts.Store(0)
		s.recoverShard()
		if stopped == 3 || starts.Load() != stopped {
			t.Errorf("got %d starts, want those of the %d stopped partitions, and a partition that ran on", starts.Load(), stopped)
		}
	})
}

// A keeper undoes only what a recovery has lost. Each key is a case.
func TestRecover_KeeperRespectsChanges(t *testing.T) {
	run(t, 5, nil, func(t *testing.T, c *outage) {
		n := c.Node(c.others[0])
		shard, keepers := n.ShardAt(1), map[string]*definitions.Keeper{}
		observe := func(key string) {
			record, _ := shard.Get(t.Context(), key) // A deleted record is zero.
			_, err := keepers[key].Observe(t.Context(), record, harness.MustPut(t, shard, "now", ""))
			c.must(err)
		}
		remove := func(key string) {
			_, err := shard.Delete(t.Context(), key)
			c.must(err)
		}
		want := map[string]string{"lost": "known", "older": "known", "newer": "other", "changed later": "other", "deleted before": "", "deleted later": ""}
		for key := range want {
			keepers[key] = &definitions.Keeper{Node: n, Shard: shard, Key: key}
		}
		harness.MustPut(t, shard, "newer", "known")
		observe("newer")
		for _, key := range []string{"newer", "older", "changed later", "deleted later"} {
			harness.MustPut(t, shard, key, "other")
		}
		s := c.beginSetback("backup")
		for _, key := range []string{"lost", "older", "changed later", "changed later", "deleted before", "deleted later"} {
			harness.MustPut(t, shard, key, "known")
			observe(key)
		}
		remove("deleted before")
		observe("deleted before")
		s.stopShard()
		c.recover(s.options)
		harness.MustPut(t, shard, "changed later", "other")
		remove("deleted later")
		for key, value := range want {
			c.must(keepers[key].Restore(t.Context()))
			if got, err := shard.Get(t.Context(), key); string(got.Value) != value {
				t.Errorf("%s: got %q, %v, want %q", key, got.Value, err, value)
			}
		}

		c.background(func(context.Context) {
			time.Sleep(3 * time.Second)
			remove("oarlock/cron/retired/state")
		})
		harness.WantErr(t, "a deleted schedule", runIdleSchedule(t, n, "retired"), node.ErrNotFound)
	})
}
