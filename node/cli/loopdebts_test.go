//go:build integration

package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// inProcess sends requests to a handler without a socket, so that they work in virtual time.
type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	p.ServeHTTP(recorder, r)
	return recorder.Result(), nil
}

// startSignalLoop starts the runtime's goroutine for signals, which must begin outside a bubble.
func startSignalLoop() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
}

// wantOutput runs a command against a node, and checks a part of its output or its error.
func wantOutput(t *testing.T, n *node.Node, want string, args ...string) {
	t.Helper()
	wantQuestion(t, n, want, append(args, "--yes")...)
}

// wantQuestion is like wantOutput, but confirms nothing.
func wantQuestion(t *testing.T, n *node.Node, want string, args ...string) {
	t.Helper()
	allowAll := func(*http.Request) (admin.Access, error) {
		return admin.Access{Permissions: admin.AllPermissions()}, nil
	}
	cmd := New(&Options{URL: "http://localhost", HTTP: &http.Client{Transport: inProcess{admin.Handler(n, &admin.Options{Authorize: allowAll})}}})
	var out strings.Builder
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		out.WriteString(err.Error())
	}
	if !strings.Contains(out.String(), want) {
		t.Errorf("oarlock %q: got %q, want %q", args, out.String(), want)
	}
}

// A rebuilt cluster has a loop's debts, history and pause. An operator then drops and repeats rounds of single keys.
func TestLoops_DebtsThroughRebuild(t *testing.T) {
	startSignalLoop()
	file := filepath.Join(t.TempDir(), "data.json")
	const odd = "-a b\n\xff"
	night := func(n string) string { return "2000-01-01T00:0" + n + ":00Z" }
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		var mu sync.Mutex // guards got
		got := map[string]string{}
		start := func(n *node.Node, isRepaired bool) {
			l := sweep.Loop{Name: "invoices", Schedule: cron.Every(time.Minute)}
			l.Keys = func(context.Context) ([]string, error) { return []string{"good", "bad", "gone", odd}, nil }
			l.Do = func(_ context.Context, p sweep.Part, key string) error {
				if key != "good" && !isRepaired {
					return errors.New("declined")
				}
				mu.Lock()
				defer mu.Unlock()
				got[key] += p.Round().Format("4")
				return nil
			}
			go l.Run(t.Context(), n) // Stops with the node.
		}
		old := c.Node(0)
		start(old, false)
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(130 * time.Second)))
		wantOutput(t, old, "The debts of 3 keys remain", "loops", "skip", "invoices", night("2"))
		wantOutput(t, old, "Paused", "loops", "pause", "invoices")
		wantOutput(t, old, "", "export", file)
		c.Close(0)

		rebuilt := nodetest.New(t, 1, &nodetest.Options{Shards: 3}).Node(0)
		wantOutput(t, rebuilt, "", "import", file)
		wantOutput(t, rebuilt, "Asked invoices", "loops", "drop", "invoices", night("2"), "gone")
		start(rebuilt, true)
		time.Sleep(10 * time.Second)
		wantOutput(t, rebuilt, `"bda" owes no round`, "loops", "drop", "invoices", night("2"), "bad", "bda")
		wantOutput(t, rebuilt, `"bad" owes no round up to `+night("0"), "loops", "drop", "invoices", night("0"), "bad")
		wantOutput(t, rebuilt, "State:    paused", "loops", "show", "invoices")
		wantOutput(t, rebuilt, "Failing:  2 keys", "loops", "show", "invoices")
		wantOutput(t, rebuilt, "bad  2     "+night("1")+"  "+night("2")+"  -     declined", "loops", "failing", "invoices", "BA")
		wantOutput(t, rebuilt, "Stopped after 1 key", "loops", "failing", "invoices", "--limit", "1")
		wantOutput(t, rebuilt, "the loop is paused", "loops", "retry", "invoices", "bad")
		wantOutput(t, rebuilt, night("2")+"  finished", "loops", "history", "invoices")
		wantOutput(t, rebuilt, "either keys or --all", "loops", "drop", "invoices", night("2"))
		wantOutput(t, rebuilt, "open or in the history", "loops", "redo", "invoices", night("0"), "good")
		wantOutput(t, rebuilt, "for all keys", "loops", "drop", "invoices", night("1"), "--all")
		wantOutput(t, rebuilt, "Asked invoices", "loops", "redo", "invoices", night("1"), "good")
		time.Sleep(time.Second)
		wantOutput(t, rebuilt, "Resumed", "loops", "resume", "invoices")
		time.Sleep(10 * time.Second)
		wantOutput(t, rebuilt, "No key is failing", "loops", "failing", "invoices")
		mu.Lock()
		defer mu.Unlock()
		if diff := cmp.Diff(map[string]string{"good": "121", "bad": "2", odd: "2"}, got); diff != "" {
			t.Error(diff)
		}
	})
}
