package app_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/metrics"
	"github.com/oarlock/oarlock/node/task"
)

// A runningService is a service in the test's process.
type runningService struct {
	log           logBuffer
	admin, public string
	beginStop     func()
	result        func() error // waits for Run
}

// runService starts a service. The words of flags are followed by args, which may contain spaces.
func runService(t *testing.T, flags string, setup app.SetupFunc, args ...string) *runningService {
	ctx, stop := context.WithCancel(t.Context())
	s := &runningService{beginStop: stop}
	s.result = sync.OnceValue(func() error { return s.log.run(ctx, append(strings.Fields(flags), args...), setup) })
	go s.result() // Stops with the test.
	t.Cleanup(func() { s.result() })
	s.admin = s.log.value(t, "serving", "url")
	s.public = s.log.value(t, "serving requests", "http")
	return s
}

// Flags take one dash or two, and a flag of the program hides a flag of the package.
func TestRun_FlagSyntax(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"-http :1 -name a":            "name=a own= v=false n=0",
		"-dev -name=a -v":             "name=a own= v=true n=0",
		"-name -dev":                  "name=-dev own= v=false n=0",
		"--name -dev -n -1":           "name=-dev own= v=false n=-1",
		"-vn -1 -name a":              "name=a own= v=true n=-1",
		"-n5 -name a":                 "name=a own= v=false n=5",
		"-drain-timeout soon":         "name= own=soon v=false n=0",
		"--drain-timeout=-x -v=false": "name= own=-x v=false n=0",
		"-htp :1":                     "unknown flag: --htp",
		"-- -name":                    `unexpected argument "-name"`,
	} {
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		own := flags.String("drain-timeout", "", "")
		verbose := flags.Bool("v", false, "")
		count := flags.Int("n", 0, "")
		opts := &app.Options{Flags: flags, Stdout: io.Discard, Config: func(c *node.Config) error {
			return fmt.Errorf("name=%s own=%s v=%v n=%d", c.Name, *own, *verbose, *count)
		}}
		err := app.Run(t.Context(), strings.Fields(args), opts, func(context.Context, *app.App) error { return nil })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", args, err, want)
		}
	}
}

type collectorFunc struct {
	desc    *prometheus.Desc
	collect func(chan<- prometheus.Metric)
}

func (c collectorFunc) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }
func (c collectorFunc) Collect(ch chan<- prometheus.Metric) { c.collect(ch) }

// No collector in the default registry fails the scrape.
func TestRun_CollectorsOfTheProgram(t *testing.T) {
	var n *node.Node
	s := runService(t, dev, func(ctx context.Context, a *app.App) error {
		n = a.Node
		return n.Ready(ctx)
	})
	desc := prometheus.NewDesc("broken", "Fails.", nil, nil)
	for name, c := range map[string]prometheus.Collector{
		"a second one of the node": metrics.New(n, nil),
		"fails": collectorFunc{desc, func(ch chan<- prometheus.Metric) {
			ch <- prometheus.NewInvalidMetric(desc, errors.New("no database"))
		}},
		"panics": collectorFunc{desc, func(chan<- prometheus.Metric) { panic("no database") }},
	} {
		prometheus.MustRegister(c)
		got := get(s.admin + "/metrics")
		prometheus.Unregister(c)
		if !strings.Contains(got.body, "\noarlock_") || !strings.Contains(got.body, "\ngo_goroutines") {
			t.Errorf("%s: got %d %.200q, want the metrics of the node and the process", name, got.status, got.body)
		}
	}
	s.log.await(t, "the warning", func() bool { return strings.Contains(s.log.String(), "some metrics are left out") })
}

// Commands need no token under --dev. Elsewhere, the refusal names the flag.
func TestRun_CommandsWithoutToken(t *testing.T) {
	t.Parallel()
	setup := func(ctx context.Context, a *app.App) error {
		_, err := task.Open[int](ctx, a.Node, "tenants", nil)
		return err
	}
	const single = "--bootstrap 1 --shards 1 --bind 127.0.0.1:0 --http 127.0.0.1:0 --shutdown-delay 0s"
	for args, want := range map[string]string{dev: "tenants", single: "--token-file"} {
		s := runService(t, args, setup, "--dir", t.TempDir())
		var out bytes.Buffer
		app.Run(t.Context(), []string{"oarlock", "tasks", "list", "--url", s.admin}, &app.Options{Stdout: &out, Stderr: &out}, nil)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %q, want %q", args, &out, want)
		}

		// A web page may point its own host name at loopback.
		r, _ := http.NewRequest(http.MethodGet, s.admin+"/v1/task-sets", nil)
		r.Host = "example.com"
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != http.StatusForbidden {
			t.Errorf("%s, under another host name: got %s, want 403", args, res.Status)
		}
	}
}
