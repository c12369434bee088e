//go:build integration

package metrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

const secretError = "wrong password"

// A subject is one node's part of some work that oarlock retries. Its methods run until the test ends.
type subject struct {
	ctx  context.Context
	n    *node.Node
	log  *harness.Log
	once func(context.Context) error // the user's function
}

func (s subject) endless(ctx context.Context) error {
	if err := s.once(ctx); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func (s subject) own() {
	s.n.Own(s.ctx, nil, func(ctx context.Context, _ node.Ownership) error { return s.endless(ctx) })
}

func (s subject) pool() {
	must(pool.Open(s.ctx, s.n, "billing", 1)).Own(s.ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return s.endless(ctx) })
}

func (s subject) task() {
	set := must(task.New[int](s.n, "billing", nil))
	set.Put(s.ctx, "acme", 1)
	set.Run(s.ctx, func(ctx context.Context, _ *task.Task[int]) error { return s.endless(ctx) })
}

func (s subject) lead() {
	s.n.ShardAt(1).Lead(s.ctx, "billing", func(ctx context.Context, _ *node.Leadership) error { return s.endless(ctx) })
}

// Each healthy term is too short to count as a success by its length.
func (s subject) leadAndResign() {
	s.n.ShardAt(1).Lead(s.ctx, "billing", func(ctx context.Context, l *node.Leadership) error {
		err := s.once(ctx)
		syncx.Sleep(ctx, time.Second)
		l.Resign(s.ctx)
		return cmp.Or(err, ctx.Err())
	})
}

func schedule(o cron.Options) func(subject) {
	return func(s subject) {
		o := o
		o.Logger = slog.New(slog.NewTextHandler(s.log, nil))
		cron.Run(s.ctx, s.n, "billing", cron.Every(20*time.Second), &o, func(ctx context.Context, _ cron.Job) error { return s.once(ctx) })
	}
}

func (s subject) sync() {
	must(task.New[int](s.n, "billing", nil)).Sync(s.ctx, time.Minute, func(ctx context.Context) (map[string]int, error) { return nil, s.once(ctx) })
}

func (s subject) alarm() {
	kind := must(entity.Open[int](s.ctx, s.n, "billing", nil))
	kind.OnAlarm(func(ctx context.Context, _ *entity.Entity[int]) error { return s.once(ctx) })
	start := entity.Define(kind, "start", func(_ context.Context, e *entity.Entity[int], _ int) (int, error) {
		e.SetAlarm(time.Now())
		return 0, nil
	})
	go start.Call(s.ctx, "acme", 0) // Stops with the answer.
	kind.Serve(s.ctx)
}

func (s subject) message() {
	kind := must(entity.Open[int](s.ctx, s.n, "billing", nil))
	receive := entity.Define(kind, "receive", func(ctx context.Context, _ *entity.Entity[int], _ int) (int, error) { return 0, s.once(ctx) })
	start := entity.Define(kind, "start", func(ctx context.Context, _ *entity.Entity[int], _ int) (int, error) {
		return 0, receive.Send(ctx, "bank", 0)
	})
	go start.Call(s.ctx, "acme", 0) // Stops with the answer.
	kind.Serve(s.ctx)
}

func (s subject) check() {
	discovery.Register(s.ctx, s.n, discovery.Service{Name: "billing", Addr: s.n.Addr()}, &discovery.RegisterOptions{Check: s.once})
}

// A fault is what the user's function does until the repair.
type fault func(repaired <-chan struct{}) error

func fails(<-chan struct{}) error  { return errors.New(secretError) }
func panics(<-chan struct{}) error { panic(secretError) }

func hangs(repaired <-chan struct{}) error {
	<-repaired
	return nil
}

// With this fault, no node fails three times before the report is expected.
func failsSlowly(<-chan struct{}) error {
	time.Sleep(17 * time.Second)
	return errors.New(secretError)
}

// Each function of the user that oarlock retries is reported on every node while it keeps failing, and no
// longer after a success. Only the log has the error.
func TestRetriedWork(t *testing.T) {
	const election, late = "keeps failing in shard 1", "has not returned after its"
	for name, row := range map[string]struct {
		run                         func(subject) // nil for Config.Discover
		fault                       fault
		labels, wantHealth, wantLog string
		wantDegraded                bool
	}{
		"Own":           {subject.own, fails, "own,", "Own keeps failing", secretError, false},
		"Pool":          {subject.pool, fails, "pool,billing", `pool "billing" keeps failing`, secretError, false},
		"Task":          {subject.task, fails, "task,billing", `set "billing" keeps failing`, secretError, false},
		"Lead":          {subject.lead, fails, "lead,", election, secretError, false},
		"LeadSlowly":    {subject.lead, failsSlowly, "lead,", election, "election=billing", false},
		"LeadResigns":   {subject.leadAndResign, fails, "lead,", election, secretError, false},
		"Cron":          {schedule(cron.Options{MaxBackoff: 20 * time.Second}), fails, "cron,billing", `schedule "billing" keeps failing`, secretError, false},
		"CronSkips":     {schedule(cron.Options{MaxFailures: 1}), panics, "cron,billing", `schedule "billing" keeps failing`, secretError, false},
		"CronHangs":     {schedule(cron.Options{Timeout: time.Second}), hangs, "cron,billing", `schedule "billing" hangs`, late, false},
		"Sync":          {subject.sync, fails, "sync,billing", `Sync of task set "billing" keeps failing`, secretError, false},
		"SyncHangs":     {subject.sync, hangs, "sync,billing", `Sync of task set "billing" hangs`, late, false},
		"SyncPanics":    {subject.sync, panics, "sync,billing", `Sync of task set "billing" keeps failing`, secretError, false},
		"Alarm":         {subject.alarm, fails, "alarm,billing", "its alarm keeps failing", secretError, true},
		"Message":       {subject.message, fails, "message,billing", "its message to billing", secretError, true},
		"Check":         {subject.check, fails, "check,billing", `service "billing" keeps failing`, secretError, false},
		"Discover":      {nil, fails, "discover,", "Discover keeps failing", secretError, false},
		"DiscoverEmpty": {nil, func(<-chan struct{}) error { return nil }, "discover,", "Discover keeps failing", "no addresses", false},
		"DiscoverHangs": {nil, hangs, "discover,", "Discover hangs", late, false},
	} {
		t.Run(name, func(t *testing.T) {
			var log harness.Log
			var broken atomic.Pointer[chan struct{}]
			once := func(context.Context) error {
				if repaired := broken.Load(); repaired != nil {
					return row.fault(*repaired)
				}
				return nil
			}
			configure := func(_ int, c *node.Config) {
				c.Logger = log.Logger(hclog.Warn)
				if row.run == nil {
					seeds := c.Join
					c.Discover = func(ctx context.Context) ([]string, error) {
						if broken.Load() != nil {
							return nil, once(ctx)
						}
						return seeds, nil
					}
				}
			}
			harness.Run(t, 3, &nodetest.Options{NoReplicas: 2, Config: configure}, func(t *testing.T, c *nodetest.Cluster) {
				repaired := make(chan struct{})
				broken.Store(&repaired)
				for _, n := range c.Nodes() {
					if row.run != nil {
						go row.run(subject{t.Context(), n, &log, once}) // Stops with the test.
					}
				}
				time.Sleep(70 * time.Second)
				wantReported(t, c, row.wantHealth, row.labels, true)
				log.Want(t, row.wantLog)
				if h := must(c.Node(0).Health(t.Context())); (h.Verdict != node.VerdictHealthy) != row.wantDegraded {
					t.Errorf("got the verdict %s with %q, want degraded: %v", h.Verdict, h.Problems, row.wantDegraded)
				}
				broken.Store(nil)
				close(repaired)
				time.Sleep(65 * time.Second)
				wantReported(t, c, row.wantHealth, row.labels, false)
			})
		})
	}
}

// wantReported checks Health, and the status and dashboard without a token, on each node. It also checks
// the sum of oarlock_work_failing.
func wantReported(t *testing.T, c *nodetest.Cluster, text, labels string, want bool) {
	t.Helper()
	failing, unquote := 0.0, strings.NewReplacer(`\"`, `"`, "&#34;", `"`)
	for i, n := range c.Nodes() {
		h := must(n.Health(t.Context()))
		views := map[string]string{"Health": fmt.Sprint(slices.Concat(h.Problems, h.Warnings))}
		for _, path := range []string{"/v1/status", "/ui/overview"} {
			w := httptest.NewRecorder()
			admin.Handler(n, nil).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			views[path] = unquote.Replace(w.Body.String())
		}
		for name, got := range views {
			if strings.Contains(got, text) != want || strings.Contains(got, secretError) {
				t.Errorf("%s of node %d: got %.400q, want no error text, and %q: %v", name, i, got, text, want)
			}
		}
		harness.WantStatus(t, "the probe", n, "/readyz", http.StatusOK)
		failing += collect(t, n)()["oarlock_work_failing{"+labels+"}"]
	}
	if (failing > 0) != want {
		t.Errorf("oarlock_work_failing{%s}: got %v, want above zero: %v", labels, failing, want)
	}
}

// Failures between successes, a long retry, a paused schedule and a change of leaders are not reported.
func TestRetriedWork_Quiet(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{NoReplicas: 3}, func(t *testing.T, c *nodetest.Cluster) {
		var rounds, terms, runs atomic.Int64
		flakyList := func(context.Context) (map[string]int, error) {
			if rounds.Add(1)%2 == 0 {
				return nil, fails(nil)
			}
			return nil, nil
		}
		rotatingLeader := func(ctx context.Context, l *node.Leadership) error {
			if terms.Add(1)%3 == 1 {
				return fails(nil)
			}
			time.Sleep(5 * time.Second)
			l.Resign(t.Context())
			return ctx.Err()
		}
		longRetry := func(ctx context.Context) error {
			if runs.Add(1) > 1 {
				<-ctx.Done()
			}
			return fails(nil)
		}
		discard := &cron.Options{Logger: slog.New(slog.DiscardHandler)}
		for _, n := range c.Nodes() { // All goroutines stop with the test.
			go must(task.New[int](n, "billing", nil)).Sync(t.Context(), time.Second, flakyList)
			go n.ShardAt(1).Lead(t.Context(), "billing", rotatingLeader)
			go schedule(cron.Options{})(subject{t.Context(), n, &harness.Log{}, longRetry})
			go cron.Run(t.Context(), n, "paused", cron.Every(time.Second), discard, func(ctx context.Context, _ cron.Job) error {
				return errors.Join(fails(nil), cron.Pause(ctx, n, "paused"))
			})
		}
		for range 20 {
			time.Sleep(5 * time.Second)
			if got := fmt.Sprint(must(c.Node(0).Health(t.Context())).Warnings); strings.Contains(got, "failing") {
				t.Fatalf("got the warnings %s, want none about work", got)
			}
		}
		if rounds.Load() < 20 || terms.Load() < 10 || runs.Load() != 2 {
			t.Errorf("got %d rounds, %d terms and %d runs, want many, many and 2", rounds.Load(), terms.Load(), runs.Load())
		}
	})
}

// Six nodes query a failing source no more often than one node. A success on a new node ends the reports of
// the nodes that never get another turn.
func TestRetriedWork_SuccessElsewhere(t *testing.T) {
	harness.Run(t, 7, &nodetest.Options{NoReplicas: 6}, func(t *testing.T, c *nodetest.Cluster) {
		var queries atomic.Int64
		for _, n := range c.Nodes()[1:] { // All goroutines stop with the test.
			go subject{ctx: t.Context(), n: n, once: func(context.Context) error { return fails(nil) }}.lead()
			go subject{ctx: t.Context(), n: n, once: func(context.Context) error {
				queries.Add(1)
				return fails(nil)
			}}.sync()
		}
		time.Sleep(5 * time.Minute)
		t.Logf("%d queries", queries.Load())
		if got := queries.Load(); got < 6 || got > 40 {
			t.Errorf("got %d queries in five minutes, want 6 to 40", got)
		}
		wantReported(t, c, "node-5, node-6: Sync of", "sync,billing", true)
		wantReported(t, c, "node-5, node-6: the leader", "lead,", true)

		healthy := subject{ctx: t.Context(), n: c.Node(0), once: func(context.Context) error { return nil }}
		go healthy.lead() // Stops with the test.
		go healthy.sync() // Stops with the test.
		time.Sleep(70 * time.Second)
		wantReported(t, c, "Sync of", "sync,billing", false)
		wantReported(t, c, "the leader of", "lead,", false)
	})
}
