package app_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

// The tasks that the variable names never start, and all others do.
func TestRun_PauseTasks(t *testing.T) {
	t.Setenv("OARLOCK_PAUSE_TASKS", `feeds/eu/bad, "feeds/a,b", other/good`)
	want := map[string]int{"eu/bad": http.StatusServiceUnavailable, "a,b": http.StatusServiceUnavailable, "good": http.StatusOK}
	work := func(_ context.Context, feed *task.Task[int]) error {
		if feed.Value != http.StatusOK {
			t.Errorf("the paused task %q has started", feed.Key)
		}
		feed.Serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		return nil
	}
	setup := func(ctx context.Context, a *app.App) error {
		feeds, err := task.Open[int](ctx, a.Node, "feeds", nil)
		if err != nil {
			return err
		}
		a.Mux.Handle("/feeds/{key...}", feeds.Forward(func(r *http.Request) string { return r.PathValue("key") }))
		a.Go(func(ctx context.Context) error { return feeds.Run(ctx, work) })
		return feeds.Replace(ctx, want)
	}
	var log logBuffer
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	result := make(chan error, 1)
	go func() { result <- log.run(ctx, strings.Fields(dev), setup) }() // Stops with ctx.
	url := log.value(t, "serving requests", "http")
	for key, status := range want {
		if got := get(url + "/feeds/" + key); got.status != status {
			t.Errorf("key %q: got %+v, want status %d", key, got, status)
		}
	}
	stop()
	if err := <-result; err != nil {
		t.Error(err)
	}

	for _, bad := range []string{"feeds", "feeds/", "/key", "feeds/a,b"} {
		err := app.Run(ctx, []string{"--pause-tasks", bad}, &app.Options{Stderr: io.Discard}, setup)
		if err == nil || !strings.Contains(err.Error(), "is not SET/KEY") {
			t.Errorf("--pause-tasks %s: got %v, want an error that names the form", bad, err)
		}
	}
}
