//go:build integration

package admin_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/metrics"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

// marker is part of every key and error of the user in these tests.
const marker = "private"

var errMarked = errors.New(marker + `-error about set "` + marker + `"`)

// Without PermRead, no route, page, probe or metric of any node shows a key or an error of the user. The
// problems and their counts remain.
func TestHandler_HidesUserData(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		startFailingWork(t.Context(), c.Node(0))
		time.Sleep(6 * time.Minute) // A wait for a lock is reported after five minutes.
		startFailingValues(t, c.Node(0))
		time.Sleep(5 * time.Second)
		for _, n := range c.Nodes() {
			s := serve(t, n, tokens())
			wantNoMarker(t, n)
			for _, kind := range []string{"task", "loop", "entity", "receiver", "election", "job", "lock", "live", "frozen"} {
				s.want("GET v1/status", "", 200, marker+"-"+kind)
			}
			status := s.request(tokenFor(admin.PermStatus), "GET v1/status", "").body
			for _, want := range []string{
				`task set \"tenants\" keeps failing for key (hidden) and 1 more`, `schedule \"billing\" keeps failing`,
				"is invalid, so Live does not use it (2 times)", "is stuck: its alarm keeps failing",
			} {
				if !strings.Contains(status, want) {
					t.Errorf("%s: got %s, want %q", n.Name(), status, want)
				}
			}
		}
		got := serve(t, c.Node(0), tokens()).request(tokenFor(admin.PermWrite), "PUT v1/record?key="+marker+"-live", "2").body
		if !strings.Contains(got, "live_error") || strings.Contains(got, marker) {
			t.Errorf("a put of an invalid value: got %s, want a live_error without the error's text", got)
		}
	})
}

// A node that has no cluster does not show the error of Config.Discover either.
func TestHandler_HidesErrorOfDiscover(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(c.Add(func(c *node.Config) {
			c.Join = nil
			c.Discover = func(context.Context) ([]string, error) { return nil, errMarked }
		}))
		time.Sleep(time.Minute)
		wantNoMarker(t, n)
		serve(t, n, tokens()).want("GET v1/status", "", 200, marker)
	})
}

// wantNoMarker asks a node for everything that needs no PermRead.
func wantNoMarker(t *testing.T, n *node.Node) {
	t.Helper()
	var requests []string
	for _, route := range admin.Routes() {
		requests = append(requests, strings.Replace(route, " ", " v1/", 1))
	}
	for _, screen := range append(admin.Screens(), "sign-in", "missing") {
		requests = append(requests, "GET ui/"+screen)
	}
	for _, loop := range []string{"invoices", "reports", "imports"} { // The deletion is refused.
		requests = append(requests, "GET v1/loop?name="+loop, "GET ui/loop?name="+loop, "POST v1/delete-loop?name="+loop)
		requests = append(requests, "GET v1/loop-keys?name="+loop, "GET ui/loop-keys?name="+loop)
	}
	answers := map[string]string{}
	guarded, open := serve(t, n, tokens()), serve(t, n, nil)
	for _, request := range requests {
		answers[request+" without a token"] = open.request("", request, "").body
		if request != "POST v1/backup" { // Its permission is that to all data.
			answers[request] = guarded.request(tokenWithout(admin.PermRead), request, "").body
		}
	}
	collector, registry := metrics.New(n, nil), prometheus.NewRegistry()
	defer collector.Close()
	registry.MustRegister(collector)
	mux := http.NewServeMux()
	mux.Handle("/", n.Handler())
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	for _, path := range []string{"/livez", "/readyz", "/startupz", "/status", "/metrics"} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		answers[path] = w.Body.String()
	}
	for request, answer := range answers {
		if at := strings.Index(answer, marker); at >= 0 {
			t.Errorf("%s, %s: got %.200q, want no data of the user", n.Name(), request, answer[max(0, at-80):])
		}
	}
}

// startFailingWork runs every kind of callback with marked keys and errors. All goroutines stop with ctx.
func startFailingWork(ctx context.Context, n *node.Node) {
	s := n.ShardAt(1)
	set := must(task.Open[int](ctx, n, "tenants", nil))
	check(set.Put(ctx, marker+"-task", 1))
	check(set.Put(ctx, marker+"-task-2", 1))
	go set.Run(ctx, func(context.Context, *task.Task[int]) error { return errMarked })
	go set.Sync(ctx, time.Minute, func(context.Context) (map[string]int, error) { return nil, errMarked })
	go n.Own(ctx, nil, func(context.Context, node.Ownership) error { return errMarked })
	go s.Lead(ctx, marker+"-election", func(context.Context, *node.Leadership) error { return errMarked })
	go cron.Run(ctx, n, "billing", cron.Every(time.Minute), &cron.Options{Logger: slog.New(slog.DiscardHandler)},
		func(context.Context, cron.Job) error { return errMarked })
	go discovery.Register(ctx, n, discovery.Service{Name: "api", Addr: n.Addr()},
		&discovery.RegisterOptions{Check: func(context.Context) error { return errMarked }})
	go sweep.Loop{
		Name: "invoices", Every: time.Minute,
		Keys: func(context.Context) ([]string, error) { return []string{marker + "-loop"}, nil },
		Do:   func(context.Context, sweep.Part, string) error { return errMarked },
	}.Run(ctx, n)
	go sweep.Loop{
		Name: "reports", Schedule: cron.Every(time.Minute),
		Keys:     func(context.Context) ([]string, error) { return []string{marker + "-report"}, nil },
		Do:       func(context.Context, sweep.Part, string) error { return errMarked },
		Finished: func(context.Context, sweep.Status) error { return errMarked },
	}.Run(ctx, n)

	go sweep.Loop{
		Name: "imports", Every: time.Minute,
		Keys: func(context.Context) ([]string, error) { return nil, errMarked },
		Do:   func(context.Context, sweep.Part, string) error { return nil },
	}.Run(ctx, n)

	must(s.Lock(ctx, marker+"-lock", nil))
	go s.RunOnce(ctx, marker+"-job", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
		_, err := s.Lock(ctx, marker+"-lock", nil)
		return nil, err
	})

	// The kind's name is also a noun that precedes public names.
	kind := must(entity.Open[int](ctx, n, "service", nil))
	kind.OnAlarm(func(context.Context, *entity.Entity[int]) error { return errMarked })
	receive := entity.Define(kind, "receive", func(context.Context, *entity.Entity[int], int) (int, error) { return 0, errMarked })
	start := entity.Define(kind, "start", func(ctx context.Context, e *entity.Entity[int], _ int) (int, error) {
		e.SetAlarm(time.Now())
		return 0, receive.Send(ctx, marker+"-receiver", 0)
	})
	go kind.Serve(ctx)
	must(start.Call(ctx, marker+"-entity", 0))
}

// startFailingValues makes two Live values invalid, and lets the context of a third end.
func startFailingValues(t *testing.T, n *node.Node) {
	values := node.Typed[int]{Shard: n.ShardAt(1), Validate: func(v int) error {
		if v != 0 {
			return errMarked
		}
		return nil
	}}
	for _, key := range []string{marker + "-live", marker + "-live-2"} {
		must(values.Live(t.Context(), key, 0))
		harness.MustPut(t, n.ShardAt(1), key, "1")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	t.Cleanup(cancel)
	must(values.Live(ctx, marker+"-frozen", 0))
}
