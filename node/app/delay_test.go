//go:build integration

package app_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

// callsUntilHandOver returns the calls that a hand-over ends.
func callsUntilHandOver(t *testing.T, n *node.Node) map[string]func(context.Context) error {
	t.Helper()
	workers, poolErr := pool.Open(t.Context(), n, "workers", 4)
	tasks, taskErr := task.Open[int](t.Context(), n, "tenants", &task.Options{PerKey: true})
	if err := errors.Join(poolErr, taskErr); err != nil {
		t.Fatal(err)
	}
	loop := sweep.Loop{Name: "loop", Every: time.Minute, Pool: workers}
	loop.Keys = func(context.Context) ([]string, error) { return []string{"key"}, nil }
	loop.Do = func(context.Context, sweep.Part, string) error { return nil }
	return map[string]func(context.Context) error{
		"Lead": func(ctx context.Context) error {
			return n.Shard("leader").Lead(ctx, "leader", func(ctx context.Context, _ *node.Leadership) error {
				<-ctx.Done()
				return nil
			})
		},
		"Own": func(ctx context.Context) error {
			return workers.Own(ctx, nil, func(context.Context, *pool.Partition) error { return nil })
		},
		"Register": func(ctx context.Context) error {
			return discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: "machine:80"}, nil)
		},
		"Tasks": func(ctx context.Context) error {
			return tasks.Run(ctx, func(context.Context, *task.Task[int]) error { return nil })
		},
		"Loop": func(ctx context.Context) error { return loop.Run(ctx, n) },
	}
}

// A program may close its pool or stop a second server when such a call returns, so none returns while the
// load balancer still sends requests. The hand-over does not wait for that.
func TestService_CallsReturnAfterDelay(t *testing.T) {
	const delay = 5 * time.Second
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 2})
		c.AwaitSettled()
		for _, call := range callsUntilHandOver(t, c.Node(1)) {
			go call(t.Context()) // Stops with the test.
		}
		ctx, signal := context.WithCancel(t.Context())
		defer signal()
		server := &http.Server{}
		s := app.Adopt(ctx, c.Node(0), false, server)
		stopAt := time.Now().Add(20 * time.Second)
		for name, call := range callsUntilHandOver(t, s.Node) {
			s.Go(func(ctx context.Context) error {
				err := call(ctx)
				if got := time.Since(stopAt); got < delay {
					t.Errorf("%s returned %v after the signal with %v, want at least %v", name, got, err, delay)
				}
				return err
			})
		}
		time.AfterFunc(time.Until(stopAt), signal)
		time.AfterFunc(time.Until(stopAt)+delay/2, func() {
			if err := s.Node.HandOver(t.Context()); err != nil || time.Since(stopAt) >= delay {
				t.Errorf("the hand-over ended after %v with %v, want a success within the delay", time.Since(stopAt), err)
			}
		})
		var web nodetest.Web
		listener := web.Listen("machine:80")
		if err := s.Run(ctx, func() error { return server.Serve(listener) }); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}
