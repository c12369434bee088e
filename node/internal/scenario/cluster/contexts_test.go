//go:build integration

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// calls are blocking calls by their names.
type calls map[string]func(context.Context) error

// start runs all calls. The result waits for them, and returns their errors.
func (cs calls) start(ctx context.Context) (wait func() map[string]error) {
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	errs := map[string]error{}
	for name, call := range cs {
		wg.Go(func() { // Stops with ctx or the node.
			err := call(ctx)
			mu.Lock()
			defer mu.Unlock()
			errs[name] = err
		})
	}
	return func() map[string]error {
		wg.Wait()
		return errs
	}
}

func untilDone[T any](ctx context.Context, _ T) error {
	<-ctx.Done()
	return ctx.Err()
}

func errorOf[T any](_ T, err error) error { return err }

func lastError[T any](values iter.Seq2[T, error]) (last error) {
	for _, err := range values {
		last = err
	}
	return last
}

// lastingWork returns the calls that work until their context ends, by their names in warnings.
func lastingWork(t *testing.T, n *node.Node) calls {
	p, poolErr := pool.Open(t.Context(), n, "mail", 2)
	set, setErr := task.Open[int](t.Context(), n, "feeds", nil)
	kind, kindErr := entity.Open[int](t.Context(), n, "carts", nil)
	if err := errors.Join(poolErr, setErr, kindErr); err != nil {
		t.Fatal(err)
	}
	list := func(context.Context) (map[string]int, error) { return map[string]int{"a": 0}, nil }
	silent := &cron.Options{Logger: slog.New(slog.DiscardHandler)}
	return calls{
		`Own "billing"`: func(ctx context.Context) error { return n.Own(ctx, &node.OwnOptions{Name: "billing"}, untilDone) },
		`Lead "chief"`:  func(ctx context.Context) error { return n.ShardAt(1).Lead(ctx, "chief", untilDone) },
		`cron schedule "report"`: func(ctx context.Context) error {
			return cron.Run(ctx, n, "report", cron.Every(time.Second), silent, untilDone)
		},
		`the work of pool "mail"`:  func(ctx context.Context) error { return p.Own(ctx, nil, untilDone) },
		`task set "feeds"`:         func(ctx context.Context) error { return set.Run(ctx, untilDone) },
		`Sync of task set "feeds"`: func(ctx context.Context) error { return set.Sync(ctx, time.Second, list) },
		`Serve of kind "carts"`:    kind.Serve,
		`the registration of service "api"`: func(ctx context.Context) error {
			return discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: n.Addr()}, nil)
		},
	}
}

// waits returns calls that wait on a healthy cluster.
func waits(t *testing.T, n *node.Node) calls {
	s := n.ShardAt(1)
	harness.MustLock(t, s, "busy")
	go s.RunOnce(t.Context(), "busy", nil, func(ctx context.Context, r *node.Run) ([]byte, error) { return nil, untilDone(ctx, r) }) // Stops with the node.
	go barrier.Hold(t.Context(), n, "gate", untilDone)                                                                               // Stops with the node.
	p, err := pool.Open(t.Context(), n, "mail", 2)
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	return calls{
		"Lock": func(ctx context.Context) error { return errorOf(s.Lock(ctx, "busy", nil)) },
		"Lock with Wait": func(ctx context.Context) error {
			return errorOf(s.Lock(ctx, "busy", &node.LockOptions{Wait: time.Hour}))
		},
		"RunOnce":          func(ctx context.Context) error { return errorOf(s.RunOnce(ctx, "busy", nil, harness.JobResult(""))) },
		"Watch":            func(ctx context.Context) error { return lastError(s.Watch(ctx, "k", nil)) },
		"Observe":          func(ctx context.Context) error { return lastError(s.Observe(ctx, "k")) },
		"WatchMembers":     func(ctx context.Context) error { return lastError(n.WatchMembers(ctx)) },
		"WatchOwners":      func(ctx context.Context) error { return lastError(n.WatchOwners(ctx)) },
		"pool.WatchOwners": func(ctx context.Context) error { return lastError(p.WatchOwners(ctx)) },
		"barrier.Wait":     func(ctx context.Context) error { return barrier.Wait(ctx, n, "gate") },
	}
}

// requests returns calls that wait while the cluster has no quorum.
func requests(t *testing.T, n *node.Node) calls {
	s := n.ShardAt(1)
	generator, err := ids.New(n, "orders", nil)
	if err != nil {
		t.Fatal(err)
	}
	nextID := func(ctx context.Context) error { return errorOf(generator.Next(ctx)) }
	method := call.Method[int, int]{Name: "method"}
	return calls{
		"Get":     func(ctx context.Context) error { return errorOf(s.Get(ctx, "k")) },
		"Put":     func(ctx context.Context) error { return errorOf(s.Put(ctx, "k", nil, nil)) },
		"List":    func(ctx context.Context) error { return errorOf(s.List(ctx, "k", nil)) },
		"TryLock": func(ctx context.Context) error { return errorOf(s.TryLock(ctx, "k", nil)) },
		"Session": func(ctx context.Context) error { return errorOf(s.Session(ctx, 0)) },
		"Watch": func(ctx context.Context) error {
			return lastError(s.Watch(ctx, "k", &node.WatchOptions{Initial: true}))
		},
		"Live":       func(ctx context.Context) error { return errorOf(node.Typed[int]{Shard: s}.Live(ctx, "k", 0)) },
		"Ready":      n.Ready,
		"Call":       func(ctx context.Context) error { return errorOf(method.Call(ctx, n, "k", 0)) },
		"Next":       nextID,
		"Next again": nextID,
		"pool.Open":  func(ctx context.Context) error { return errorOf(pool.Open(ctx, n, "other", 1)) },
		"task.Open":  func(ctx context.Context) error { return errorOf(task.Open[int](ctx, n, "other", nil)) },
		"discovery":  func(ctx context.Context) error { return errorOf(discovery.Watch(ctx, n, "api", nil)) },
		"Update": func(ctx context.Context) error {
			return errorOf(s.Update(ctx, "k", func([]byte) ([]byte, error) { return nil, nil }))
		},
	}
}

// An error that a context causes matches both its cause and its error, and blames no quorum after a
// cancellation. The stop of the node is no cancellation.
func TestErrors_MatchTheirContext(t *testing.T) {
	const after = 2 * time.Second
	errSlow := errors.New("too slow")
	canceledWith := func(cause error) func(*testing.T, *node.Node) context.Context {
		return func(t *testing.T, _ *node.Node) context.Context {
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(after, func() { cancel(cause) })
			return ctx
		}
	}
	for name, newContext := range map[string]func(*testing.T, *node.Node) context.Context{
		"HandOver":   canceledWith(node.ErrHandedOver),
		"Errgroup":   canceledWith(fmt.Errorf("lead: %w", node.ErrClosed)),
		"Overloaded": canceledWith(node.ErrOverloaded),
		"TimeoutCause": func(t *testing.T, _ *node.Node) context.Context {
			ctx, cancel := context.WithTimeoutCause(t.Context(), after, errSlow)
			t.Cleanup(cancel)
			return ctx
		},
		"Close": func(t *testing.T, n *node.Node) context.Context {
			time.AfterFunc(after, func() { n.Close() })
			return t.Context()
		},
	} {
		check := func(t *testing.T, n *node.Node, cs calls) {
			ctx := newContext(t, n)
			for what, err := range cs.start(ctx)() {
				switch {
				case ctx.Err() == nil:
					if err == nil || errors.Is(err, context.Canceled) {
						t.Errorf("%s: got %v, want an error that does not match context.Canceled", what, err)
					}
				case !errors.Is(err, ctx.Err()) || !errors.Is(err, context.Cause(ctx)):
					t.Errorf("%s: got %v, want an error that matches %q and %q", what, err, ctx.Err(), context.Cause(ctx))
				case errors.Is(ctx.Err(), context.Canceled) && strings.Contains(err.Error(), node.ErrNoQuorum.Error()):
					t.Errorf("%s: got %v, want no word of a quorum", what, err)
				}
				if what == "Get" {
					harness.WantErr(t, what, err, node.ErrNoQuorum) // This error still says that nothing was done.
				}
			}
		}
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
				cs := lastingWork(t, c.Node(0))
				maps.Copy(cs, waits(t, c.Node(0)))
				check(t, c.Node(0), cs)
			})
		})
		t.Run(name+"WithoutQuorum", func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				c.Kill(1)
				c.Kill(2)
				time.Sleep(5 * time.Second)
				check(t, c.Node(0), requests(t, c.Node(0)))
			})
		})
	}
}

// A write that the end of its session interrupts was not canceled by its caller.
func TestErrors_LostSessionIsNoCancellation(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node(owner).ShardAt(1)
		session, err := s.Session(t.Context(), 2*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range harness.Others(c, owner) {
			c.Kill(i)
		}
		_, err = s.In(session).Put(harness.Within(t, time.Minute), "k", nil, nil)
		if !errors.Is(err, node.ErrUnknown) || !errors.Is(err, node.ErrLost) || errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want an error that matches ErrUnknown and ErrLost, but not context.Canceled", err)
		}
	})
}

// Work that ends with the context of a start-up hook is reported once. Work that the program stops is not.
func TestWarnings_WorkEndsWithDeadline(t *testing.T) {
	for _, tc := range []struct {
		name                   string
		timeout                time.Duration // zero for none
		cancels, stopsNode     bool
		wantLogged, wantHealth bool
	}{
		{name: "Deadline", timeout: 15 * time.Second, wantLogged: true, wantHealth: true},
		{name: "DeferredCancel", timeout: 15 * time.Second, cancels: true, wantLogged: true},
		{name: "Cancel", cancels: true},
		{name: "CancelBeforeStop", timeout: time.Hour, cancels: true, stopsNode: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var log harness.Log
			o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Logger = log.Logger(hclog.Warn) }}
			harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
				n := c.Node(0)
				work := lastingWork(t, n)
				parent := t.Context()
				if tc.timeout > 0 {
					parent = harness.Within(t, tc.timeout)
				}
				ctx, cancel := context.WithCancel(parent)
				defer cancel()
				wait := work.start(ctx)
				time.Sleep(5 * time.Second)
				if tc.cancels {
					cancel()
				}
				if tc.stopsNode {
					harness.WantErr(t, "HandOver", n.HandOver(t.Context()), nil)
				}
				wait()
				time.Sleep(5 * time.Second)
				warnings := harness.Warnings(t, n)
				for name := range work {
					if logged := log.Count(fmt.Sprintf("work=%q", name)) == 1; logged != tc.wantLogged {
						t.Errorf("got the log %q, want a line about %s: %v", log.String(), name, tc.wantLogged)
					}
					if strings.Contains(warnings, ": "+name+" has stopped") != tc.wantHealth {
						t.Errorf("got the warnings %q, want one about %s: %v", warnings, name, tc.wantHealth)
					}
				}
				if got := log.Count("work has stopped"); got > len(work) {
					t.Errorf("got %d lines for %d calls:\n%s", got, len(work), log.String())
				}
				if !tc.wantHealth {
					return
				}
				again, stop := context.WithCancel(t.Context())
				wait = work.start(again)
				time.Sleep(time.Second)
				if got := harness.Warnings(t, n); strings.Contains(got, "has stopped") {
					t.Errorf("got the warnings %q, although the work runs again", got)
				}
				stop()
				wait()
			})
		})
	}
}
