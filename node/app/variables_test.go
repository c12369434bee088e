package app_test

import (
	"context"
	"flag"
	"log/slog"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
)

// A variable that sets nothing is named without its value. The variables of Kubernetes, of commands and of
// scripts are not named.
func TestUnknownVariables(t *testing.T) {
	unknown := []string{"OARLOCK_EPHEMERIAL", "OARLOCK_SECRETS", "OARLOCK_HTTP_PORT", "OARLOCK_SERVICE_NAME", "OARLOCK_NO-REPLICAS", "oarlock_zone"}
	for _, name := range unknown {
		t.Setenv(name, "hidden")
	}
	quiet := strings.Fields(`OARLOCK_WEIGHT=1 OARLOCK_DRAIN_TIMEOUT=1s OARLOCK_TOKEN=0123456789abcdef OARLOCK_URL=http://127.0.0.1:1
		OARLOCK_CA_FILE=ca OARLOCK_FENCING_TOKEN=1 OARLOCK_ATTEMPT=1 OARLOCK_HOLDS=a
		OARLOCK_SERVICE_HOST=127.0.0.1 OARLOCK_SERVICE_PORT=1 OARLOCK_SERVICE_PORT_CLUSTER_UDP=1 OARLOCK_PORT=tcp://127.0.0.1:1
		OARLOCK_PORT_7400_UDP=udp://127.0.0.1:7400 OARLOCK_PORT_7400_TCP_ADDR=127.0.0.1
		OARLOCK_ADMIN_SERVICE_HOST=127.0.0.1 OARLOCK_ADMIN_PORT=tcp://127.0.0.1:1 OARLOCK_ADMIN_PORT_8400_TCP_PROTO=tcp`)
	for _, variable := range quiet {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	for name, start := range map[string]func(*logBuffer) error{
		"Run": func(log *logBuffer) error {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			return log.run(ctx, strings.Fields(dev), func(context.Context, *app.App) error {
				stop()
				return nil
			})
		},
		"AddFlags": func(log *logBuffer) error {
			config, opts, err := app.AddFlags(flag.NewFlagSet("", flag.ContinueOnError), "").Load()
			if err != nil {
				return err
			}
			config.Dir = t.TempDir()
			config.Bind = "127.0.0.1:0"
			config.Bootstrap = 1
			config.Logger = node.SlogLogger(slog.New(slog.NewTextHandler(log, nil)))
			s, err := app.Open(t.Context(), config, nil, opts)
			if err != nil {
				return err
			}
			return s.Close()
		},
	} {
		var log logBuffer
		if err := start(&log); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := log.String()
		if want := "names=" + strings.Join(unknown, ",") + "\n"; !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("%s: got the log %q, want %q and no value", name, got, want)
		}
	}
}
