//go:build integration

package app_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/app"
)

// The service's own /readyz fails during the shutdown delay.
func TestRun_OwnReadinessProbe(t *testing.T) {
	t.Parallel()
	s := runService(t, dev+" --shutdown-delay 3s", func(_ context.Context, a *app.App) error {
		a.Mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "own") })
		return nil
	})
	if got := get(s.public + "/readyz"); got.body != "own" {
		t.Errorf("got %+v, want the service's answer", got)
	}
	s.beginStop()
	if got := get(s.public + "/readyz"); got.status != http.StatusServiceUnavailable {
		t.Errorf("during the delay: got %+v, want 503", got)
	}
}

// One step of the shutdown may take more than half of the time, and a short time gets a warning.
func TestRun_StepsShareTheShutdownTime(t *testing.T) {
	t.Parallel()
	s := runService(t, dev+" --shutdown-timeout 14s", func(ctx context.Context, a *app.App) error {
		a.Go(func(ctx context.Context) error {
			<-ctx.Done()
			<-time.After(7100 * time.Millisecond)
			return nil
		})
		return a.Node.Ready(ctx)
	})
	s.beginStop()
	if err := s.result(); err != nil {
		t.Errorf("Run: %v", err)
	}
	if !strings.Contains(s.log.String(), "raise --shutdown-timeout") {
		t.Errorf("got no warning about the time in:\n%s", &s.log)
	}
}
