//go:build integration

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

// A correct service with every kind of work passes a scale-out and a rollout without a warning.
func TestWarnings_CorrectService(t *testing.T) {
	var log harness.Log
	o := &nodetest.Options{Shards: 4, Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		service := correctService{log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
		run := func(d time.Duration) {
			for range d / (5 * time.Second) {
				time.Sleep(5 * time.Second)
				if h, err := c.Node(0).Health(t.Context()); err != nil || len(h.Warnings) > 0 || h.OnlyWorkFails {
					t.Fatalf("got the warnings %q and the problems %q, %v, want none", h.Warnings, h.Problems, err)
				}
			}
		}
		for _, n := range c.Nodes() {
			service.start(t, n)
		}
		run(10 * time.Second)
		service.start(t, c.Node(c.Add(nil)))
		run(45 * time.Second) // The work moves. The rollout outlasts the grace of a frozen value.
		for i := range c.Len() {
			if i%2 == 1 { // A service may stop in either way.
				harness.WantErr(t, "HandOver", c.Node(i).HandOver(t.Context()), nil)
			}
			c.Shutdown(i)
			c.Restart(i)
			service.start(t, c.Node(i))
			run(10 * time.Second)
		}
		if text := log.String(); text != "" {
			t.Errorf("got warnings in the log, want none:\n%s", text)
		}
		for _, kind := range []string{"own", "pool", "task", "per-key", "prepare", "lead", "job", "job in own", "job in task", "cron", "sync", "alarm", "message", "check", "loop", "pool loop"} {
			if _, ok := service.ran.Load(kind); !ok {
				t.Errorf("no work of the kind %q has run", kind)
			}
		}
	})
}

// A correctService has functions that are nearly always running, so that each move interrupts some.
type correctService struct {
	log *slog.Logger
	ran sync.Map // has each kind of work that has run
}

// work takes the given time, unless ctx ends first.
func (s *correctService) work(ctx context.Context, kind string, d time.Duration) error {
	s.ran.Store(kind, nil)
	syncx.Sleep(ctx, d)
	return context.Cause(ctx)
}

// follow follows a Live value until ctx ends.
func (s *correctService) follow(ctx context.Context, n *node.Node, kind string) error {
	s.ran.Store(kind, nil)
	price, err := node.Typed[int]{Shard: n.Shard("price")}.Live(ctx, "price", 10)
	if err != nil {
		return err
	}
	for {
		changed := price.Changed()
		price.Load()
		select {
		case <-changed:
		case <-ctx.Done():
			time.Sleep(time.Millisecond)
			price.Changed() // The select may as well have chosen the other case once more.
			return context.Cause(ctx)
		}
	}
}

// job runs a job that lasts until ctx ends or the node stops.
func (s *correctService) job(ctx context.Context, n *node.Node, kind, name string) error {
	_, err := n.Shard(name).RunOnce(ctx, name, nil, func(ctx context.Context, _ *node.Run) ([]byte, error) { return nil, s.follow(ctx, n, kind) })
	return err
}

// start runs the service on n. Its goroutines stop with the node.
func (s *correctService) start(t *testing.T, n *node.Node) {
	ctx := t.Context()
	go s.job(ctx, n, "job", "job")
	go n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
		return s.job(ctx, n, "job in own", fmt.Sprint("shard ", o.Shard().ID()))
	})
	go n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { return s.follow(ctx, n, "own") })
	go n.Shard("lead").Lead(ctx, "lead", func(ctx context.Context, _ *node.Leadership) error { return s.follow(ctx, n, "lead") })
	daily := &cron.Options{Logger: s.log, Start: time.Now().Add(-24 * time.Hour)} // A run is due at once.
	go cron.Run(ctx, n, "cron", cron.Every(24*time.Hour), daily, func(ctx context.Context, _ cron.Job) error { return s.follow(ctx, n, "cron") })
	check := func(ctx context.Context) error { return s.work(ctx, "check", 500*time.Millisecond) }
	go discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: n.Addr()}, &discovery.RegisterOptions{Check: check})

	p, err := pool.Open(ctx, n, "pool", 8)
	if err != nil {
		t.Fatal(err)
	}
	go p.Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return s.follow(ctx, n, "pool") })
	s.startLoop(t, n, "loop", nil)
	s.startLoop(t, n, "pool loop", p)
	s.startTasks(t, n, "task", nil)
	prepare := func(ctx context.Context, _ string) error { return s.work(ctx, "prepare", time.Second) }
	s.startTasks(t, n, "per-key", &task.Options{PerKey: true, Prepare: prepare})
	s.startEntities(t, n)
}

func (s *correctService) startLoop(t *testing.T, n *node.Node, kind string, p *pool.Pool) {
	go sweep.Loop{
		Name: kind, Every: 5 * time.Second, Pool: p,
		Keys: func(context.Context) ([]string, error) { return []string{"a", "b", "c", "d", "e", "f"}, nil },
		Do: func(ctx context.Context, part sweep.Part, key string) error {
			if err := s.work(ctx, kind, 4*time.Second); err != nil {
				return err
			}
			_, err := part.Shard().Put(ctx, kind+key, nil, nil)
			return err
		},
	}.Run(t.Context(), n)
}

func (s *correctService) startTasks(t *testing.T, n *node.Node, kind string, o *task.Options) {
	set, err := task.New[int](n, kind, o)
	if err != nil {
		t.Fatal(err)
	}
	go set.Sync(t.Context(), time.Second, func(ctx context.Context) (map[string]int, error) {
		return map[string]int{"a": 0, "b": 0, "c": 0, "d": 0, "e": 0, "f": 0}, s.work(ctx, "sync", 5*time.Second)
	})
	go set.Run(t.Context(), func(ctx context.Context, run *task.Task[int]) error {
		run.Go(func(ctx context.Context) error { return s.job(ctx, n, "job in task", kind+run.Key) })
		return s.follow(ctx, n, kind)
	})
}

func (s *correctService) startEntities(t *testing.T, n *node.Node) {
	kind, err := entity.Open[int](t.Context(), n, "entities", nil)
	if err != nil {
		t.Fatal(err)
	}
	receive := entity.Define(kind, "receive", func(ctx context.Context, _ *entity.Entity[int], _ int) (int, error) {
		return 0, s.work(ctx, "message", 2*time.Second)
	})
	arm := entity.Define(kind, "arm", func(_ context.Context, e *entity.Entity[int], _ int) (int, error) {
		e.SetAlarm(time.Now())
		return 0, nil
	})
	kind.OnAlarm(func(ctx context.Context, e *entity.Entity[int]) error {
		e.SetAlarm(time.Now())
		return errors.Join(receive.Send(ctx, "receiver of "+n.Name(), 0), s.work(ctx, "alarm", 3*time.Second))
	})
	go kind.Serve(t.Context())
	go arm.Call(t.Context(), n.Name(), 0)
}

// A node names a missing quorum once for each outage. It says nothing while a minority is down.
func TestWarnings_MissingQuorum(t *testing.T) {
	const text = "has no quorum"
	var log harness.Log
	o := &nodetest.Options{Config: func(i int, c *node.Config) {
		if i == 0 {
			c.Logger = log.Logger(hclog.Warn)
		}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		wantAfter := func(what string, d time.Duration, want int) {
			t.Helper()
			time.Sleep(d)
			if got := log.Count(text); got != want {
				t.Fatalf("after %s: got %d warnings, want %d:\n%s", what, got, want, log.String())
			}
		}
		c.Kill(2)
		wantAfter("the loss of one node", 20*time.Second, 0)
		c.Kill(0)
		c.Kill(1)
		c.Restart(0)
		wantAfter("a start alone", 6*time.Second, 1)
		log.Want(t, "running=1 needed=2")
		wantAfter("a longer wait", 20*time.Second, 1)
		c.Restart(1)
		wantAfter("the start of a second node", 20*time.Second, 1)
		c.Kill(1)
		wantAfter("the next outage", 30*time.Second, 2)
	})
}
