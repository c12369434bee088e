//go:build integration

package app_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/app"
)

// An ephemeral service with the last copies waits for a replacement within the default timeout, unless
// its own error has stopped it or it runs with --dev.
func TestRun_WaitsForReplacement(t *testing.T) {
	errWork := errors.New("the work has failed")
	for name, tt := range map[string]struct {
		dev           bool
		signal, fails bool
		wantWait      bool
	}{
		"Signal":           {signal: true, wantWait: true},
		"ErrorAfterSignal": {signal: true, fails: true, wantWait: true},
		"Dev":              {dev: true, signal: true},
		"OwnError":         {fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const warning = "waiting for a replacement"
			var log logBuffer
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan struct{})
			closeNode := make(chan func() error, 1)
			cluster := "--bind 127.0.0.1:0 --bootstrap 1 --replicas 1 --shards 2 --http 127.0.0.1:0 --listen 127.0.0.1:0 --dir " + t.TempDir()
			if tt.dev {
				cluster = dev
			}
			go func() { // Stops with the service.
				defer close(ended)
				args := strings.Fields(cluster + " --ephemeral --shutdown-delay 2s")
				err := app.Run(ctx, args, &app.Options{Stderr: &log}, func(ctx context.Context, a *app.App) error {
					closeNode <- a.Node.Close
					a.Go(func(context.Context) error {
						if tt.signal {
							stop()
						}
						if tt.fails {
							return errWork
						}
						return nil
					})
					return a.Node.Ready(ctx)
				})
				if errors.Is(err, errWork) != tt.fails {
					t.Errorf("got %v, want the error of the work: %v", err, tt.fails)
				}
			}()
			log.await(t, "the warning or the end", func() bool {
				select {
				case <-ended:
					return true
				default:
					return strings.Contains(log.String(), warning)
				}
			})
			if got := strings.Contains(log.String(), warning); got != tt.wantWait {
				t.Errorf("got a wait: %v, want %v, in the log:\n%s", got, tt.wantWait, &log)
			}
			if len(closeNode) > 0 {
				(<-closeNode)()
			}
			<-ended
		})
	}
}
