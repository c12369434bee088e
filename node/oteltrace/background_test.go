//go:build integration

package oteltrace_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/metrics"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/oteltrace"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// Through a rollout and a crash, the only calls with spans are those of the user's callbacks.
// Observers still get the library's calls.
func TestEnable_Background(t *testing.T) {
	run(t, oteltrace.Options{Keys: true}, nodetest.Options{}, func(t *testing.T, c *cluster) {
		var background atomic.Int64
		c.Node(2).AddObserver(node.Observer{Call: func(_ context.Context, call node.Call) func(node.Outcome, error) {
			if call.Background {
				background.Add(1)
			}
			return nil
		}})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		setup, setupSpan := c.provider.Tracer("test").Start(ctx, "setup")
		var running sync.WaitGroup
		for _, n := range c.Nodes() {
			s := service{t: t, n: n, running: &running}
			s.runTasks(setup, ctx)
			s.runEntities(setup, ctx)
			s.runOthers(setup, ctx)
		}
		setupEnd := time.Now()
		time.Sleep(10 * time.Second)
		inspect(t, c.Node(1))
		check(t, c.Node(0).HandOver(ctx))
		c.Shutdown(0)
		c.Restart(0)
		time.Sleep(5 * time.Second)
		c.Kill(1)
		time.Sleep(30 * time.Second)
		stop()
		running.Wait()

		got := map[string]bool{}
		for _, span := range c.spans.Started() {
			inSetup := span.SpanContext().TraceID() == setupSpan.SpanContext().TraceID() && !span.StartTime().After(setupEnd)
			if !inSetup && !strings.HasPrefix(span.Name(), "oarlock task ") {
				got[span.Name()+" "+valueOf(span, "key").AsString()] = true
			}
		}
		want := map[string]bool{}
		for _, callback := range []string{"by-shard", "in-pool", "per-key", "prepare", "partition", "alarm", "message", "cron", "check"} {
			want["oarlock get "+callback] = true
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("spans (-want +got):\n%s", diff)
		}
		if background.Load() == 0 {
			t.Error("an observer got no background calls, want some")
		}
	})
}

// A service uses the features of one node. Its methods make their own calls with setup, and start
// goroutines that stop with life.
type service struct {
	t       *testing.T
	n       *node.Node
	running *sync.WaitGroup
}

// work makes a call whose key names the callback.
func (s service) work(ctx context.Context, callback string) error {
	_, _ = s.n.Shard(callback).Get(ctx, callback)
	return ctx.Err()
}

func (s service) runTasks(setup, life context.Context) {
	p, err := pool.Open(setup, s.n, "pool", 4)
	check(s.t, err)
	s.running.Go(func() {
		_ = p.Own(life, nil, func(ctx context.Context, _ *pool.Partition) error { return s.work(ctx, "partition") })
	})
	prepare := func(ctx context.Context, _ string) error { return s.work(ctx, "prepare") }
	for name, opts := range map[string]*task.Options{"by-shard": nil, "in-pool": {Pool: p}, "per-key": {PerKey: true, Prepare: prepare}} {
		set, err := task.Open[int](setup, s.n, name, opts)
		check(s.t, err)
		check(s.t, set.Put(setup, s.n.Name(), 1))
		s.running.Go(func() {
			_ = set.Run(life, func(ctx context.Context, _ *task.Task[int]) error {
				defer time.Sleep(time.Second) // A slow stop makes the holder lock the key.
				_ = s.work(ctx, name)
				<-ctx.Done()
				return nil
			})
		})
	}
}

func (s service) runEntities(setup, life context.Context) {
	kind, err := entity.Open[int](setup, s.n, "kind", nil)
	check(s.t, err)
	notify := entity.Define(kind, "notify", func(ctx context.Context, _ *entity.Entity[int], _ int) (int, error) {
		return 0, s.work(ctx, "message")
	})
	arm := entity.Define(kind, "arm", func(_ context.Context, e *entity.Entity[int], _ int) (int, error) {
		e.SetAlarm(time.Now())
		return 0, nil
	})
	kind.OnAlarm(func(ctx context.Context, e *entity.Entity[int]) error {
		e.SetAlarm(time.Now().Add(5 * time.Second))
		_ = s.work(ctx, "alarm")
		return notify.Send(ctx, "receiver", 0)
	})
	s.running.Go(func() { _ = kind.Serve(life) })
	setup, cancel := context.WithTimeout(setup, time.Minute) // The shard may have to move to this node.
	defer cancel()
	_, err = arm.Call(setup, "sender", 0)
	check(s.t, err)
}

func (s service) runOthers(setup, life context.Context) {
	s.running.Go(func() {
		_ = cron.Run(life, s.n, "job", cron.Every(5*time.Second), nil, func(ctx context.Context, _ cron.Job) error { return s.work(ctx, "cron") })
	})
	s.running.Go(func() {
		opts := &discovery.RegisterOptions{Check: func(ctx context.Context) error { return s.work(ctx, "check") }}
		_ = discovery.Register(life, s.n, discovery.Service{Name: "api", Addr: ":80"}, opts)
	})
	_, err := discovery.Watch(setup, s.n, "api", nil)
	check(s.t, err)
}

// inspect reads the metrics, the probes and the dashboard's data.
func inspect(t *testing.T, n *node.Node) {
	collector := metrics.New(n, nil)
	defer collector.Close()
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector)
	_, err := registry.Gather()
	check(t, err)
	const token = "the-token-of-this-test-cluster"
	api := admin.Handler(n, &admin.Options{Authorize: admin.BearerTokens(map[string]admin.Access{token: {User: "test", Permissions: admin.AllPermissions()}})})
	for path, handler := range map[string]http.Handler{"/readyz": n.Handler(), "/v1/status": api, "/v1/task-sets": api, "/v1/pools": api} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, http.NoBody)
		r.Header.Set("Authorization", "Bearer "+token)
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Errorf("GET %s: got %d %s, want 200", path, w.Code, w.Body)
		}
	}
}
