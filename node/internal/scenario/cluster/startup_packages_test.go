//go:build integration

package cluster_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/nodetest"
)

// packageStarts returns the calls that a service makes at startup. A call that goes on until its
// context ends calls started once it works.
func packageStarts(n *node.Node) map[string]func(ctx context.Context, started func()) error {
	return map[string]func(context.Context, func()) error{
		"cron.Run": func(ctx context.Context, started func()) error {
			o := &cron.Options{Logger: slog.New(slog.DiscardHandler)}
			return cron.Run(ctx, n, "tick", cron.Every(time.Second), o, func(context.Context, cron.Job) error {
				started()
				return nil
			})
		},
		"discovery.Register": func(ctx context.Context, started func()) error {
			o := &discovery.RegisterOptions{OnChange: func(listed bool, _ error) {
				if listed {
					started()
				}
			}}
			return discovery.Register(ctx, n, discovery.Service{Name: "orders", Addr: ":80"}, o)
		},
		"discovery.Watch": func(ctx context.Context, _ func()) error {
			list, err := discovery.Watch(ctx, n, "orders", nil)
			if err == nil {
				list.Close()
			}
			return err
		},
		"barrier.Wait": func(ctx context.Context, _ func()) error { return barrier.Wait(ctx, n, "schema") },
		"barrier.Double": func(ctx context.Context, _ func()) error {
			return barrier.Double(ctx, n, "round", 1, func(context.Context, int) error { return nil })
		},
		"barrier.Hold": func(ctx context.Context, _ func()) error {
			latch, _ := barrier.NewLatch(n, "imports", 1)
			return barrier.Hold(ctx, n, "schema", func(ctx context.Context, _ node.Token) error { return latch.CountDown(ctx, "a") })
		},
		"Latch.Wait": func(ctx context.Context, _ func()) error {
			latch, _ := barrier.NewLatch(n, "imports", 1)
			return latch.Wait(ctx)
		},
	}
}

// What a service starts waits beyond RequestTimeout, both while the cluster forms and after a
// restart without a quorum, and stops waiting when its context ends.
func TestStartup_PackagesWaitForQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 2})
		errStarted, errGaveUp := errors.New("started"), errors.New("gave up")
		for _, phase := range []string{"forming", "restarted"} {
			c.Isolate(0)
			if phase == "restarted" {
				c.Kill(0)
				c.Restart(0)
			}
			generator, err := ids.New(c.Node(0), "orders", nil)
			if err != nil {
				t.Fatal(err)
			}
			var wg sync.WaitGroup
			for name, start := range packageStarts(c.Node(0)) {
				wg.Go(func() {
					short, cancel := context.WithTimeoutCause(t.Context(), time.Second, errGaveUp)
					defer cancel()
					if err := start(short, func() {}); !errors.Is(err, errGaveUp) {
						t.Errorf("%s, %s: got %v, want the cause of the context", phase, name, err)
					}
					ctx, stop := context.WithCancelCause(t.Context()) // A deadline would replace RequestTimeout.
					defer time.AfterFunc(3*time.Minute, func() { stop(errGaveUp) }).Stop()
					if err := start(ctx, func() { stop(errStarted) }); err != nil && !errors.Is(err, errStarted) {
						t.Errorf("%s, %s: %v", phase, name, err)
					}
				})
			}
			time.Sleep(15 * time.Second)
			c.Heal()
			wg.Wait()
			if _, err := generator.Next(t.Context()); err != nil {
				t.Errorf("%s: %v", phase, err)
			}
		}
	})
}
