//go:build integration

package app_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/task"
)

// Without a cluster, the program's routes and those for operators work, and so does the shutdown.
func TestService_WithoutQuorum(t *testing.T) {
	t.Parallel()
	server := &http.Server{}
	s, err := openService(t, "-o-bootstrap 3 -o-shutdown-delay 3s", server)
	if err != nil {
		t.Fatal(err)
	}
	tenants, err := task.New[int](s.Node, "tenants", nil)
	if err != nil {
		t.Fatal(err)
	}
	working := make(chan context.Context, 1)
	s.Go(func(ctx context.Context) error {
		working <- ctx
		return tenants.Run(ctx, func(context.Context, *task.Task[int]) error { return nil })
	})
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "own") })
	mux.Handle("/ops/", s.Handler())
	server.Handler = mux
	addr, stop := runOnLoopback(t, s, server.Serve)
	var work context.Context
	select {
	case work = <-working:
	case <-s.Node.Done():
		t.Fatal("the service ended before its work began")
	}
	for path, want := range map[string]string{
		"/": "own", "/readyz": "own", "/ops/livez": "ok", "/ops/readyz": "cluster", "/ops/metrics": "\noarlock_", "/ops/": "<html",
	} {
		if got := get("http://" + addr + path); !strings.Contains(got.body, want) {
			t.Errorf("%s: got %d %.200q, want %q", path, got.status, got.body, want)
		}
	}

	stop()
	for path, want := range map[string]int{"/": 200, "/readyz": 503, "/ops/readyz": 503} {
		if got := get("http://" + addr + path); got.status != want || !got.closes {
			t.Errorf("%s during the delay: got %+v, want %d and a closed connection", path, got, want)
		}
	}
	if work.Err() != nil {
		t.Error("the context of the work has ended before the last request")
	}
}

// A chosen delay applies without an HTTP server, because a function of Go may serve requests.
func TestService_DelayWithoutServer(t *testing.T) {
	t.Parallel()
	s, err := openService(t, "-o-shutdown-delay 1s", nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var served time.Duration
	s.Go(func(ctx context.Context) error {
		began := time.Now()
		stop()
		<-ctx.Done()
		served = time.Since(began)
		return nil
	})
	if err := s.Run(ctx, nil); err != nil || served < time.Second {
		t.Errorf("got %v after serving for %v, want nil after at least 1s", err, served)
	}
}
