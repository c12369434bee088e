//go:build integration

package sick_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/limit"
)

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func errOf[T any](_ T, err error) error { return err }

// useFeatures uses every feature on every node at once. No call has a deadline of its own.
func (s *service) useFeatures() {
	t := s.t
	ctx, cancel := context.WithCancel(t.Context())
	var serving, using sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	defer time.AfterFunc(2*time.Minute, cancel).Stop()
	echo := call.Method[int, int]{Name: "echo"}
	uses := map[string]func() error{}
	for _, n := range s.Nodes() {
		must(echo.Handle(n, func(_ context.Context, _ string, x int) (int, error) { return x, nil }))(t)
		kind := must(entity.Open[int](ctx, n, "kind", nil))(t)
		add := entity.Define(kind, "add", func(_ context.Context, e *entity.Entity[int], x int) (int, error) { e.State += x; return e.State, nil })
		limiter := must(limit.New(n, "l", limit.Rate{Count: 100, Per: sec}, nil))(t)
		counter := must(crdt.NewCounter(n, "c", time.Hour, nil))(t)
		numbers, shard := must(ids.New(n, "ids", nil))(t), n.Shard("k")
		serving.Go(func() { _ = kind.Serve(ctx) })
		serving.Go(func() { _ = discovery.Register(ctx, n, discovery.Service{Name: "s", Addr: n.Addr()}, nil) })
		for name, use := range map[string]func() error{
			"call":      func() error { return errOf(echo.Call(ctx, n, "k", 1)) },
			"entity":    func() error { return errOf(add.Call(ctx, "k", 1)) },
			"limit":     func() error { return errOf(limiter.Allow(ctx, "k", 1)) },
			"crdt":      func() error { return errors.Join(counter.Add("k", 1), counter.Sync(ctx)) },
			"ids":       func() error { return errOf(numbers.Next(ctx)) },
			"backup":    func() error { return errOf(n.Backup(ctx, io.Discard, nil)) },
			"barrier":   func() error { return barrier.Double(ctx, n, "b", 3, func(context.Context, int) error { return nil }) },
			"cron":      func() error { return awaitCron(ctx, n) },
			"discovery": func() error { return awaitInstances(ctx, n, 3) },
			"health":    func() error { return checkAvailable(ctx, n) },
			"job": func() error {
				return errOf(shard.RunOnce(ctx, n.Name(), nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil }))
			},
		} {
			uses[name+" on "+n.Name()] = use
		}
	}
	for name, use := range uses {
		using.Go(func() {
			if err := use(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	using.Wait()
}

func awaitCron(ctx context.Context, n *node.Node) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	err := cron.Run(running, n, n.Name(), cron.Every(sec), nil, func(context.Context, cron.Job) error { stop(); return nil })
	if running.Err() == nil {
		return err
	}
	return ctx.Err()
}

func awaitInstances(ctx context.Context, n *node.Node, want int) error {
	l, err := discovery.Watch(ctx, n, "s", nil)
	if err != nil {
		return err
	}
	defer l.Close()
	for len(l.Instances()) < want && ctx.Err() == nil {
		time.Sleep(sec)
	}
	return errors.Join(l.Err(), ctx.Err())
}

func checkAvailable(ctx context.Context, n *node.Node) error {
	h, err := n.Health(ctx)
	if err == nil && h.Verdict == node.VerdictUnavailable {
		return fmt.Errorf("unavailable: %q", h.Problems)
	}
	return err
}
