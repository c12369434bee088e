//go:build integration

package cluster_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// A callback that calls Shutdown with its canceled context neither delays the running stop nor cuts it short.
func TestShutdown_FromCanceledCallback(t *testing.T) {
	type callback = func(context.Context) error
	for name, run := range map[string]func(context.Context, *node.Node, callback) error{
		"Lead": func(ctx context.Context, n *node.Node, fn callback) error {
			return n.Shard("a").Lead(ctx, "a", func(ctx context.Context, _ *node.Leadership) error { return fn(ctx) })
		},
		"Own": func(ctx context.Context, n *node.Node, fn callback) error {
			return n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { return fn(ctx) })
		},
		"RunOnce": func(ctx context.Context, n *node.Node, fn callback) error {
			_, err := n.Shard("a").RunOnce(ctx, "a", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) { return nil, fn(ctx) })
			return err
		},
		"Cron": func(ctx context.Context, n *node.Node, fn callback) error {
			return cron.Run(ctx, n, "a", cron.Every(10*time.Second), nil, func(ctx context.Context, _ cron.Job) error { return fn(ctx) })
		},
		"Pool": func(ctx context.Context, n *node.Node, fn callback) error {
			p, err := pool.Open(ctx, n, "a", 2)
			if err != nil {
				return err
			}
			return p.Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return fn(ctx) })
		},
		"Task": func(ctx context.Context, n *node.Node, fn callback) error {
			set, err := task.Open[int](ctx, n, "a", nil)
			if err != nil {
				return err
			}
			if err := set.Put(ctx, "a", 0); err != nil {
				return err
			}
			return set.Run(ctx, func(ctx context.Context, _ *task.Task[int]) error { return fn(ctx) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				n := c.Node(0)
				var runs atomic.Bool
				// Stops with the node.
				go run(t.Context(), n, func(ctx context.Context) error {
					runs.Store(true)
					<-ctx.Done()
					err := n.Shutdown(ctx)
					harness.WantErr(t, "the callback's call", err, node.ErrClosed)
					return err
				})
				c.Await("the callback", runs.Load)
				began := time.Now()
				harness.WantErr(t, "the first call", n.Shutdown(t.Context()), nil)
				if took := time.Since(began); took > 3*time.Second {
					t.Errorf("the stop took %v, want at most 3 s", took)
				}
			})
		})
	}
}

// A handler and a function of OnShutdown get ErrClosed too, although a stop does not cancel their contexts.
func TestShutdown_FromHandlerOrHook(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		c.PinOwner(n.Shard("a").ID(), 0)
		handling, stopping := make(chan struct{}), make(chan struct{})
		results := make(chan error, 2)
		method := call.Method[string, string]{Name: "stop"}
		_, err := method.Handle(n, func(ctx context.Context, _, _ string) (string, error) {
			close(handling)
			<-stopping
			results <- n.Shutdown(ctx)
			return "", nil
		})
		harness.WantErr(t, "handle", err, nil)
		_, err = n.OnShutdown(func(ctx context.Context) error {
			close(stopping)
			results <- n.Shutdown(ctx)
			return nil
		})
		harness.WantErr(t, "add the hook", err, nil)
		go method.Call(t.Context(), c.Node(1), "a", "") // Stops with the handler.
		<-handling

		began := time.Now()
		harness.WantErr(t, "the first call", n.Shutdown(harness.Within(t, time.Minute)), nil)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the stop took %v, want at most 3 s", took)
		}
		for range cap(results) {
			harness.WantErr(t, "a second call", <-results, node.ErrClosed)
		}
	})
}

// A callback that HandOver has canceled does not close the node, which still serves the last requests.
func TestShutdown_FromCallbackDuringHandOver(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		var runs atomic.Bool
		// Stops with the hand-over.
		go n.Shard("a").Lead(t.Context(), "a", func(ctx context.Context, _ *node.Leadership) error {
			runs.Store(true)
			<-ctx.Done()
			harness.WantErr(t, "the callback's call", n.Shutdown(ctx), node.ErrClosed)
			return nil
		})
		c.Await("the callback", runs.Load)
		harness.WantErr(t, "hand over", n.HandOver(t.Context()), nil)
		harness.MustPut(t, n.Shard("a"), "a", "")
		harness.WantErr(t, "shut down", n.Shutdown(t.Context()), nil)
	})
}
