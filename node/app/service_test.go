package app_test

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
)

// openService opens a service from flags with the prefix "o-".
func openService(t *testing.T, args string, server *http.Server) (*app.Service, error) {
	t.Helper()
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	flags := app.AddFlags(set, "o-")
	const single = "-o-bind 127.0.0.1:0 -o-bootstrap 1 -o-shards 1 -o-shutdown-delay 0s "
	if err := set.Parse(append([]string{"-o-dir", t.TempDir()}, strings.Fields(single+args)...)); err != nil {
		return nil, err
	}
	config, opts, err := flags.Load()
	if err != nil {
		return nil, err
	}
	config.Logger = node.SlogLogger(slog.New(slog.DiscardHandler))
	config.Discover = func(context.Context) ([]string, error) { return nil, nil }
	s, err := app.Open(t.Context(), config, server, opts)
	if err == nil {
		t.Cleanup(func() { s.Close() })
	}
	return s, err
}

// runOnLoopback runs a service until stop is called. The test's end checks the result of Run.
func runOnLoopback(t *testing.T, s *app.Service, serve func(net.Listener) error) (addr string, stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- s.Run(ctx, func() error { return serve(l) }) }() // Stops with ctx.
	t.Cleanup(func() {
		if err := <-result; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return l.Addr().String(), stop
}

// Clients get HTTP/2 although the server has begun with the cluster port.
func TestService_LateTLS(t *testing.T) {
	t.Parallel()
	model := httptest.NewUnstartedServer(nil) // It has a certificate, and a client that trusts it.
	model.EnableHTTP2 = true
	model.StartTLS()
	defer model.Close()
	server := &http.Server{TLSConfig: &tls.Config{Certificates: model.TLS.Certificates}}
	s, err := openService(t, "", server)
	if err != nil {
		t.Fatal(err)
	}
	forwarding := make(chan struct{})
	server.BaseContext = func(l net.Listener) context.Context {
		if l.Addr().String() == s.Node.Addr() {
			close(forwarding)
		}
		return context.Background()
	}
	addr, _ := runOnLoopback(t, s, func(l net.Listener) error {
		<-forwarding
		return server.ServeTLS(l, "", "")
	})
	res, err := model.Client().Get("https://" + addr)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.ProtoMajor != 2 {
		t.Errorf("got %s, want HTTP/2", res.Proto)
	}
}

// A failure of the listener or the work closes the node, and is the result of Run.
func TestService_Failures(t *testing.T) {
	t.Parallel()
	failure := errors.New("broken")
	fail := func() error { return failure }
	for name, c := range map[string]struct {
		server            *http.Server
		serve, wrongServe func() error
		workErr           error
	}{
		"listener":          {server: &http.Server{}, serve: fail},
		"work without HTTP": {wrongServe: fail, workErr: failure},
	} {
		s, err := openService(t, "", c.server)
		if err != nil {
			t.Fatal(err)
		}
		s.Go(func(context.Context) error { return c.workErr })
		if err := s.Run(t.Context(), c.wrongServe); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("%s, with the wrong argument: got %v, want ErrInvalid", name, err)
		}
		if err := s.Run(t.Context(), c.serve); !errors.Is(err, failure) {
			t.Errorf("%s: got %v, want %v", name, err, failure)
		}
		if err := s.Node.Ready(t.Context()); !errors.Is(err, node.ErrClosed) {
			t.Errorf("%s: got %v from the node, want ErrClosed", name, err)
		}
		if err := s.Run(t.Context(), c.serve); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("%s, a second time: got %v, want ErrInvalid", name, err)
		}
	}
}

// An error names the setting as the program has it.
func TestOpen_Errors(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"-o-shards 1000":         "--o-shards = 1000",
		"-o-shards many":         "whole number",
		"-o-secret-file absent":  "--o-secret-file",
		"-o-token-file absent":   "admin token",
		"-o-shutdown-delay 20s":  "half of --o-shutdown-timeout",
		"-o-shutdown-timeout 0s": "--o-shutdown-timeout 0s",
		"-o-listen :1":           "not defined",
	} {
		if _, err := openService(t, args, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
	for want, opts := range map[string]*app.ServiceOptions{
		"Dir": nil, "ShutdownDelay =": {ShutdownDelay: time.Minute}, "ShutdownTimeout =": {ShutdownTimeout: -1},
	} {
		_, err := app.Open(t.Context(), node.Config{}, nil, opts)
		if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want ErrInvalid with %q", opts, err, want)
		}
	}
}

// A flag takes precedence over its variable, and a flag of the program keeps its name.
func TestAddFlags(t *testing.T) {
	t.Setenv("OARLOCK_DIR", "variable")
	t.Setenv("OARLOCK_NAME", "variable")
	t.Setenv("OARLOCK_SECRET", "secret")
	t.Setenv("OARLOCK_TOKEN", "0123456789abcdef")
	set := flag.NewFlagSet("", flag.ContinueOnError)
	own := set.String("c.name", "", "")
	flags := app.AddFlags(set, "c.")
	if err := set.Parse(strings.Fields("-c.name own -c.ephemeral -c.dir flag -c.join a:1 -c.join b:1")); err != nil {
		t.Fatal(err)
	}
	c, opts, err := flags.Load()
	if err != nil {
		t.Fatal(err)
	}
	got := append([]string{*own, c.Name, c.Dir, string(c.Secret)}, c.Join...)
	if want := []string{"own", "variable", "flag", "secret", "a:1", "b:1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if !c.Ephemeral || opts.Admin.Authorize == nil {
		t.Errorf("got %v and %+v, want an ephemeral node with an admin token", c, opts)
	}
}

// The panic of a handler shows in a log that has only errors.
func TestRun_PanicIsLogged(t *testing.T) {
	t.Parallel()
	var log logBuffer
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err := app.Run(ctx, strings.Fields(dev+" --log-level error"), &app.Options{Stderr: &log}, func(_ context.Context, a *app.App) error {
		a.Mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) { panic("no tenant") })
		a.Go(func(context.Context) error {
			defer stop()
			get("http://" + a.Addr().String())
			return nil
		})
		return nil
	})
	if err != nil || !strings.Contains(log.String(), "no tenant") {
		t.Errorf("got %v and the log %q, want the panic", err, &log)
	}
}
