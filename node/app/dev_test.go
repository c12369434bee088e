package app_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/app"
)

// --dev refuses the directory of a replicated cluster in terms of the flags that the user gave.
func TestRun_DevWithClusterDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	errReady := errors.New("ready")
	run := func(args string) error {
		return app.Run(t.Context(), append(strings.Fields(args), "--dir", dir), &app.Options{Stderr: io.Discard},
			func(ctx context.Context, a *app.App) error { return errors.Join(a.Node.Ready(ctx), errReady) })
	}
	err := run("--bootstrap 1 --replicas 3 --shards 2 --bind 127.0.0.1:0 --http 127.0.0.1:0 --listen 127.0.0.1:0 --shutdown-delay 0s")
	if !errors.Is(err, errReady) {
		t.Fatalf("got %v, want a cluster", err)
	}
	err = run(dev)
	if err == nil || !strings.Contains(err.Error(), "give another --dir") || strings.Contains(err.Error(), "--replicas") {
		t.Errorf("got %v, want advice about --dir and none about --replicas", err)
	}
}
