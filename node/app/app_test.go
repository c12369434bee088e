package app_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
)

const dev = "--dev --shards 2 --http 127.0.0.1:0 --listen 127.0.0.1:0"

// A logBuffer is a log that a test reads while the service writes.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer

	result atomic.Pointer[error] // set once the service has ended
}

// run runs a service that writes to this log.
func (l *logBuffer) run(ctx context.Context, args []string, setup app.SetupFunc) error {
	err := app.Run(ctx, args, &app.Options{Stderr: l}, setup)
	l.end(err)
	return err
}

// end makes every further wait for the service fail.
func (l *logBuffer) end(result error) { l.result.Store(&result) }

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// value waits until the log has a value for a key.
func (l *logBuffer) value(t *testing.T, message, key string) string {
	t.Helper()
	pattern := regexp.MustCompile(`msg="?` + message + `"? .*\b` + key + `=(\S+)\s`)
	l.await(t, "the log line "+message, func() bool { return pattern.MatchString(l.String()) })
	return pattern.FindStringSubmatch(l.String())[1]
}

// await waits until ok returns true, for as long as the service runs.
func (l *logBuffer) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.After(5 * time.Minute)
	for tick := time.Tick(20 * time.Millisecond); ; {
		result := l.result.Load()
		if ok() {
			return
		}
		if result != nil {
			t.Fatalf("the service ended before %s: %v\n%s", what, *result, l)
		}
		select {
		case <-tick:
		case <-deadline:
			t.Fatalf("waited too long for %s", what)
		}
	}
}

type response struct {
	status int // 0 if the request failed
	body   string
	closes bool
}

func send(method, url, body string) response {
	r, _ := http.NewRequest(method, url, strings.NewReader(body))
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return response{body: err.Error()}
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	return response{res.StatusCode, string(b), res.Close}
}

func get(url string) response { return send(http.MethodGet, url, "") }

// The service is ready only between its set-up and its shutdown. The node serves the last request, and
// then the functions of Go.
func TestRun_Lifecycle(t *testing.T) {
	t.Parallel()
	var log logBuffer
	mayServe, requested, closing := make(chan struct{}), make(chan struct{}), make(chan struct{})
	setup := func(ctx context.Context, a *app.App) error {
		shard := a.Node.Shard("last")
		a.Server.RegisterOnShutdown(func() { close(closing) })
		a.Mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
			close(requested)
			<-closing
			if _, err := shard.Put(ctx, "last", nil, nil); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
		a.Go(func(ctx context.Context) error {
			<-ctx.Done()
			if _, err := shard.Get(context.WithoutCancel(ctx), "last"); err != nil {
				t.Errorf("reading the last request's record: %v", err)
			}
			return ctx.Err()
		})
		<-mayServe
		return nil
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	result := make(chan error, 1)
	go func() { // Stops with ctx.
		result <- log.run(ctx, strings.Fields(dev+" --shutdown-delay 3s"), setup)
	}()
	admin := log.value(t, "serving", "url")
	log.await(t, "the cluster", func() bool { return get(admin+"/startupz").status == http.StatusOK })
	if got := get(admin + "/readyz"); got.status != http.StatusServiceUnavailable {
		t.Errorf("/readyz during the set-up: got %+v, want 503", got)
	}
	close(mayServe)
	public := log.value(t, "serving requests", "http")
	log.await(t, "readiness", func() bool { return get(public+"/readyz").status == http.StatusOK })

	var members bytes.Buffer
	err := app.Run(ctx, []string{"oarlock", "members", "--url", admin}, &app.Options{Stdout: &members}, nil)
	if err != nil || !strings.Contains(members.String(), "alive") {
		t.Errorf("oarlock members: got %q, %v, want a live member", &members, err)
	}
	if got := get(admin + "/metrics").body; !strings.Contains(got, "\noarlock_") || !strings.Contains(got, "\ngo_goroutines") {
		t.Errorf("got the metrics %.300q, want those of the node and the process", got)
	}

	last := make(chan response, 1)
	go func() { last <- get(public) }() // Stops with the service.
	select {
	case <-requested:
	case got := <-last:
		t.Fatalf("got %+v before the handler ran\n%s", got, &log)
	}
	stop()
	want := response{status: http.StatusServiceUnavailable, closes: true}
	if got := get(public + "/readyz"); got != want {
		t.Errorf("/readyz during the delay: got %+v, want %+v", got, want)
	}
	if got := <-last; got.status != http.StatusOK {
		t.Errorf("the last request: got %+v, want 200", got)
	}
	if err := <-result; err != nil {
		t.Errorf("Run: %v\n%s", err, &log)
	}
}

// The program's flags reach its Config, and a failure of its work ends the service.
func TestRun_OwnFlagsAndFailure(t *testing.T) {
	t.Parallel()
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	rack := flags.String("rack", "", "")
	opts := &app.Options{Flags: flags, Stderr: io.Discard, Config: func(c *node.Config) error {
		c.Name += "-" + *rack
		return nil
	}}
	err := app.Run(t.Context(), strings.Fields(dev+" --name a --rack 7"), opts, func(_ context.Context, a *app.App) error {
		a.Go(func(context.Context) error { return errors.New("failed on " + a.Node.Name()) })
		return nil
	})
	if err == nil || err.Error() != "failed on a-7" {
		t.Errorf("got %v, want the error of the work", err)
	}
}

// A service that still waits for its cluster stops without an error.
func TestRun_StopDuringSetup(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	args := strings.Fields("--no-replicas --bind 127.0.0.1:0 --http 127.0.0.1:0")
	noPeers := func(c *node.Config) error {
		c.Discover = func(context.Context) ([]string, error) { return nil, nil }
		return nil
	}
	err := app.Run(ctx, args, &app.Options{Stderr: io.Discard, Config: noPeers}, func(ctx context.Context, a *app.App) error {
		stop()
		return a.Node.Ready(ctx)
	})
	if err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

func TestRun_Errors(t *testing.T) {
	t.Parallel()
	if l, err := net.Listen("tcp", "127.0.0.1:8080"); err == nil { // Otherwise the port is already taken.
		defer l.Close()
	}
	for _, c := range []struct{ args, ownFlag, want string }{
		{"--dev --listen 127.0.0.1:0", "", "--http: listen tcp 127.0.0.1:8080"},
		{"", "", "give --dev"},
		{"status", "", `unexpected argument "status"`},
		{dev, "dir", "set up: no database"},
		{dev + " --drain-timeout -1s", "", "--drain-timeout"},
		{dev + " --join 127.0.0.1:1", "", "no --join"},
		{dev + " --shutdown-delay 20s", "", "half of --shutdown-timeout"},
		{dev + " --http 8080", "", "--http"},
		{dev + " --shards 1000", "", "--shards = 1000"},
		{dev, "", "set up: no database"},
	} {
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		if c.ownFlag != "" {
			flags.String(c.ownFlag, "", "")
		}
		setup := func(context.Context, *app.App) error { return errors.New("no database") }
		err := app.Run(t.Context(), strings.Fields(c.args), &app.Options{Flags: flags, Stderr: io.Discard}, setup)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.args, err, c.want)
		}
	}
}

// Work attracts requests, so no work starts before the set-up has succeeded.
func TestRun_WorkWaitsForSetup(t *testing.T) {
	t.Parallel()
	failure := errors.New("no database")
	err := app.Run(t.Context(), strings.Fields(dev), &app.Options{Stderr: io.Discard}, func(_ context.Context, a *app.App) error {
		a.Go(func(context.Context) error {
			t.Error("the work has started")
			return nil
		})
		return failure
	})
	if !errors.Is(err, failure) {
		t.Errorf("got %v, want %v", err, failure)
	}
}
