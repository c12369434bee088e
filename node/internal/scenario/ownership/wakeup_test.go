package ownership_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

// A holding runs one kind of work for the key "acme" until ctx ends, and passes the work's context to work.
type holding func(ctx context.Context, n *node.Node, work func(context.Context)) error

func holdings() map[string]holding {
	return map[string]holding{
		"Own": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			return n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
				if o.Contains("acme") {
					work(ctx)
				}
				return nil
			})
		},
		"Lock": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			lock, err := n.Shard("acme").Lock(ctx, "acme", nil)
			if err == nil {
				work(lock.Context(ctx))
			}
			return err
		},
		"Lead": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			return n.Shard("acme").Lead(ctx, "acme", func(ctx context.Context, _ *node.Leadership) error { work(ctx); return nil })
		},
		"RunOnce": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			_, err := n.Shard("acme").RunOnce(ctx, "acme", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) { work(ctx); return nil, nil })
			return err
		},
		"Cron": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			return cron.Run(ctx, n, "acme", cron.Every(time.Second), nil, func(ctx context.Context, _ cron.Job) error { work(ctx); return nil })
		},
		"Pool": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			p, err := pool.Open(ctx, n, "pool", 2)
			if err != nil {
				return err
			}
			return p.Own(ctx, nil, func(ctx context.Context, part *pool.Partition) error {
				if part.Contains("acme") {
					work(ctx)
				}
				return nil
			})
		},
		"Loop": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			return sweep.Loop{
				Name: "loop", Every: time.Second,
				Keys: func(context.Context) ([]string, error) { return []string{"acme"}, nil },
				Do:   func(ctx context.Context, _ sweep.Part, _ string) error { work(ctx); return nil },
			}.Run(ctx, n)
		},
		"Call": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			method := call.Method[int, int]{Name: "visit"}
			if _, err := method.Handle(n, func(ctx context.Context, _ string, _ int) (int, error) { work(ctx); return 0, nil }); err != nil {
				return err
			}
			_, err := method.Call(ctx, n, "acme", 0)
			return err
		},
		"Forward": func(ctx context.Context, n *node.Node, work func(context.Context)) error {
			return sendRequest(ctx, n.Forward(acme, nil, workHandler(work)))
		},
		"Alarm":      holdAlarm,
		"Task":       holdTask(nil, func(ctx context.Context, _ *task.Task[int], work func(context.Context)) { work(ctx) }),
		"TaskPerKey": holdTask(&task.Options{PerKey: true}, func(ctx context.Context, _ *task.Task[int], work func(context.Context)) { work(ctx) }),
		"TaskContext": holdTask(nil, func(_ context.Context, t *task.Task[int], work func(context.Context)) {
			work(t.Context(context.Background()))
		}),
		"TaskRequest":         holdTask(nil, serveWork),
		"TaskRequestOnDemand": holdTask(&task.Options{OnDemand: true}, serveWork),
	}
}

func acme(*http.Request) string { return "acme" }

func workHandler(work func(context.Context)) http.Handler {
	return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { work(r.Context()) })
}

func sendRequest(ctx context.Context, h http.Handler) error {
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", http.NoBody))
	return nil
}

func serveWork(_ context.Context, t *task.Task[int], work func(context.Context)) {
	t.Serve(workHandler(work))
}

// holdTask runs a task, and sends it a request.
func holdTask(o *task.Options, run func(context.Context, *task.Task[int], func(context.Context))) holding {
	return func(ctx context.Context, n *node.Node, work func(context.Context)) error {
		set, err := task.Open[int](ctx, n, "tasks", o)
		if err != nil {
			return err
		}
		if err := set.Put(ctx, "acme", 0); err != nil {
			return err
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { _ = sendRequest(ctx, set.Forward(acme)) }) // Stops with ctx.
		return set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error { run(ctx, t, work); return nil })
	}
}

func holdAlarm(ctx context.Context, n *node.Node, work func(context.Context)) error {
	kind, err := entity.Open[int](ctx, n, "entities", nil)
	if err != nil {
		return err
	}
	kind.OnAlarm(func(ctx context.Context, _ *entity.Entity[int]) error { work(ctx); return nil })
	arm := entity.Define(kind, "arm", func(_ context.Context, e *entity.Entity[int], _ int) (int, error) {
		e.SetAlarm(time.Now())
		return 0, nil
	})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _, _ = arm.Call(ctx, "acme", 0) }) // Stops with ctx. After an error, no work begins.
	return kind.Serve(ctx)
}

// wakeUp starts work on the only node, and pauses that node for longer than every lease. It calls fn with
// the work's context before any timer of the node has noticed the pause. other is not the work's shard.
func wakeUp(t *testing.T, start holding, fn func(ctx context.Context, c *nodetest.Cluster, other *node.Shard)) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		n, began := c.Node(0), make(chan context.Context, 1)
		var first sync.Once
		wg.Go(func() { // Stops with ctx.
			err := start(ctx, n, func(held context.Context) {
				first.Do(func() { began <- held })
				<-ctx.Done()
			})
			first.Do(func() { t.Errorf("the work has not begun: %v", err) })
			close(began)
		})
		held, ok := <-began
		if !ok {
			return
		}
		held, release := context.WithTimeout(held, time.Hour) // Users commonly derive a context.
		defer release()
		synctest.Wait()
		c.Pause(0)
		c.Freeze(0)
		c.StepClock(0, time.Minute)
		c.Resume(0)
		synctest.Wait()
		if err := context.Cause(held); err != nil {
			t.Fatalf("the context has ended by itself with %v: the test tests nothing", err)
		}
		fn(held, c, n.ShardAt(3-n.Shard("acme").ID()))
	})
}

// After a pause, a write to another shard fails with the context of every kind of work. A receipt that is
// written without that context's cancellation succeeds.
func TestWakeUp_ContextOfALostHold(t *testing.T) {
	for name, start := range holdings() {
		t.Run(name, func(t *testing.T) {
			wakeUp(t, start, func(ctx context.Context, c *nodetest.Cluster, other *node.Shard) {
				// A write's first step must suffice. The write itself blocks, which lets goroutines catch up.
				if base.RecheckedCause(ctx) == nil {
					t.Error("the context is alive after the recheck, want it ended")
				}
				_, err := other.Put(ctx, "stale", nil, nil)
				if err == nil || errors.Is(err, node.ErrUnknown) {
					t.Errorf("got %v, want an error that means not applied", err)
				}
				c.Thaw(0)
				detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
				defer cancel()
				_, err = other.Put(detached, "receipt", nil, nil)
				harness.WantErr(t, "the receipt", err, nil)
				if harness.Has(t, other, "stale") {
					t.Error("the stale write was applied")
				}
			})
		})
	}
}

// Every kind of write consults the clock, and is refused before anything is sent.
func TestWakeUp_EveryKindOfWrite(t *testing.T) {
	for name, write := range map[string]func(context.Context, *node.Node, *node.Shard) error{
		"Add": func(ctx context.Context, _ *node.Node, s *node.Shard) error {
			_, err := s.Add(ctx, "stale", 1)
			return err
		},
		"Lock": func(ctx context.Context, _ *node.Node, s *node.Shard) error {
			_, err := s.Lock(ctx, "stale", nil)
			return err
		},
		"ID": func(ctx context.Context, n *node.Node, _ *node.Shard) error {
			numbers, err := ids.New(n, "numbers", nil)
			if err == nil {
				_, err = numbers.Next(ctx)
			}
			return err
		},
		"Call": func(ctx context.Context, n *node.Node, _ *node.Shard) error {
			_, err := call.Method[int, int]{Name: "visit"}.Call(ctx, n, "other", 0)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			wakeUp(t, holdings()["Own"], func(ctx context.Context, c *nodetest.Cluster, other *node.Shard) {
				began := time.Now()
				harness.WantErr(t, "the write", write(ctx, c.Node(0), other), node.ErrLost)
				if took := time.Since(began); took > 0 {
					t.Errorf("the write failed after %v, want at once", took)
				}
				c.Thaw(0)
			})
		})
	}
}

// An owner still writes to every shard while a handover waits for it.
func TestOwnership_Shard_WritesDuringAHandover(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		n, result := c.Node(owner), make(chan error, 1)
		go n.Own(t.Context(), nil, func(ctx context.Context, o node.Ownership) error { // Stops with the node.
			if o.Shard().ID() == 1 {
				<-ctx.Done()
				_, own := o.Shard().Put(context.WithoutCancel(ctx), "k", nil, nil)
				_, other := n.ShardAt(2).Put(context.WithoutCancel(ctx), "k", nil, nil)
				result <- errors.Join(own, other)
			}
			return nil
		})
		synctest.Wait()
		c.Shutdown(owner)
		harness.WantErr(t, "the last writes", <-result, nil)
	})
}
