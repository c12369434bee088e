//go:build integration

package compat_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cli"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/sweep"
)

// The commands keep their exit codes, and the fields and types of their --json output.
func TestGolden_CommandOutput(t *testing.T) {
	s := newShell(t)
	backup := goldenFiles(t, "cluster.backup")[0]
	archive, acked := readArchive(t, filepath.Join(filepath.Dir(backup), "cluster.zip"))
	must(t, os.CopyFS(s.vars["DIR"], archive))
	s.vars["BACKUP"] = backup
	synctest.Test(t, s.operateCluster)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(acked.Killed))
		n := restoreGolden(t, backup).Node(0)
		s.serve(t, s.admin(n))
		go n.Shard("held").RunOnce(t.Context(), "held", nil, succeed) // stops with the test
		time.Sleep(time.Second)
		s.run(t, "restored", "status", "jobs held", "jobs resume --yes", "cron history billing", "cron delete billing --yes")
		startBank(t, n)
		s.run(t, "overdue", "entities list", "entities show pooled-accounts acme", "entities show absent acme",
			"entities messages", "entities messages pooled-accounts acme", "entities messages absent")
		for shard := 1; shard <= goldenShards; shard++ {
			for m, err := range entity.OverdueMessages(t.Context(), n, bank.InPool, shard) {
				must(t, err)
				s.vars["MESSAGE"] = m.ID
			}
		}
		s.run(t, "overdue", "entities discard pooled-accounts acme $MESSAGE --yes")

		s.serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
		// Without a shard, put first searches for the key, and would fail before it sends the write.
		s.run(t, "no answer", "status", "get key", "put key value --shard 1")
	})
	s.run(t, "offline", "version", "cron explain @daily", "keygen", "keygen $DIR/secret", "inspect $BACKUP", "inspect $DIR/secret",
		"salvage $DIR/node-0 $DIR/salvaged", "restore $DIR/new $BACKUP --ignore-clock --yes",
		"forget-plan $DIR/node-1 --yes", "dev --nodes 1 --shards 1", "no-such-command", "status --no-such-flag", "get")
	wantFacts(t, "output.txt", s.facts)
}

// operateLoops runs the commands against a loop with a failing key, and a loop with a schedule.
func (s *shell) operateLoops(t *testing.T, n *node.Node) {
	ctx, stop := context.WithCancel(t.Context())
	for _, l := range []sweep.Loop{{Name: "hourly", Every: time.Hour}, {Name: "invoices", Schedule: cron.Every(time.Hour)}} {
		l.Keys = func(context.Context) ([]string, error) { return []string{"acme"}, nil }
		l.Do = func(context.Context, sweep.Part, string) error { return errors.New("declined") }
		go l.Run(ctx, n) // Stops with ctx.
	}
	time.Sleep(time.Minute) // until the key is reported
	s.run(t, "healthy", "loops list", "loops show hourly", "loops show absent", "loops trigger hourly --yes",
		"loops failing hourly", "loops history invoices", "loops pause invoices", "loops skip invoices 1999-12-31T00:00:00Z --yes", "loops resume invoices")
	stop()
	time.Sleep(15 * time.Second)
	s.run(t, "healthy", "loops delete hourly --yes", "loops delete invoices --yes")
}

// operateCluster runs the commands against a cluster that is healthy, loses its nodes, and is recovered.
func (s *shell) operateCluster(t *testing.T) {
	c := nodetest.New(t, 4, &nodetest.Options{Config: func(_ int, c *node.Config) { c.Release = "v1" }})
	c.AwaitSettled()
	s.vars["TOKEN"] = fmt.Sprint(uint64(startService(t, c.Node(0)).Token()))
	s.serve(t, s.admin(c.Node(0)))
	s.run(t, "healthy", "status", "wait", "members", "shards", "plan", "services", "services --unhealthy",
		"put key value --ttl 1h", "put key value --if-revision 0", "get key", "get absent", "list key --values",
		"watch key --initial --limit 1", "delete key", "delete key --yes",
		"locks list report", "locks summary", "locks revoke report", "locks release report $TOKEN --yes",
		"leader scheduler", "leader absent",
		"jobs complete invoice --shard 1 --result sent --keep 1h --yes", "jobs list invoice --results", "jobs forget invoice --yes",
		"pools list", "pools show tenants", "pools partitions tenants acme", "pools show absent",
		"tasks list", "tasks list tenant-tasks", "tasks list pooled-tasks", "tasks list absent",
		`tasks put placed-tasks acme "gold"`, "tasks pause placed-tasks acme", "tasks pause placed-tasks absent")
	time.Sleep(5 * time.Second) // until the holder has seen the pause
	s.run(t, "healthy", "tasks list placed-tasks", "tasks resume placed-tasks acme",
		"why key", "why acme --pool tenants", "why placed-tasks/new --set placed-tasks", "why acme --set absent", "upgrade finish --yes",
		"tasks restart placed-tasks acme --yes", "tasks delete placed-tasks acme --yes", "recover",
		"set-replicas 3 --yes", "undrain node-3", "verify",
		"put exported value", "backup $DIR/backup", "export $DIR/export", "import $DIR/export --pattern (.*) --yes",
		"cron list", "cron pause billing", "cron resume billing", "cron complete billing 1999-12-31T00:00:00Z --yes",
		"cron trigger billing --yes", "drain node-3 --yes", "remove node-3 --force")
	s.run(t, "verified", "status")
	s.operateLoops(t, c.Node(0))
	c.Shutdown(3)
	s.run(t, "drained", "remove node-3 --force --yes")
	c.Kill(2)
	time.Sleep(45 * time.Second) // until gossip has given the node up
	s.run(t, "degraded", "status", "events --limit 0", "wait --available", "wait --timeout 3s")
	c.Kill(1)
	time.Sleep(45 * time.Second)
	s.run(t, "unavailable", "status", "get key", "recover", "recover --confirm wrong", "recover --yes")
	time.Sleep(15 * time.Second) // until the recovered shards have owners
	s.run(t, "recovered", "status", "get exported", "jobs resume --yes")
}

// The file that a release's export command wrote can be imported.
func TestGolden_Export(t *testing.T) {
	s := newShell(t)
	const value = "not UTF-8: \xff"
	withNode := func(f func(*testing.T, *node.Node)) {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.New(t, 1, nil)
			c.AwaitReady()
			s.serve(t, s.admin(c.Node(0)))
			f(t, c.Node(0))
		})
	}
	if writesGolden() {
		withNode(func(t *testing.T, n *node.Node) {
			_, err := n.Shard("key").Put(t.Context(), "key", []byte(value), nil)
			must(t, err)
			s.run(t, "", "jobs complete done --shard 1 --result result --yes", "export $DIR/export")
			b, err := os.ReadFile(filepath.Join(s.vars["DIR"], "export"))
			must(t, err)
			writeGolden(t, "export.json", b)
		})
	}
	for _, file := range goldenFiles(t, "export.json") {
		withNode(func(t *testing.T, n *node.Node) {
			s.run(t, "", "import "+file+" --pattern (.*) --yes")
			if r, err := n.Shard("key").Get(t.Context(), "key"); err != nil || string(r.Value) != value {
				t.Errorf("%s: got %q, %v, want %q", file, r.Value, err, value)
			}
			checkDoneJob(t, n)
		})
	}
}

// A shell runs commands in the test's process, and collects facts about their results.
type shell struct {
	token  string
	client *http.Client      // reaches only the handler that was last given to serve
	vars   map[string]string // expanded in arguments
	facts  []string
}

func newShell(t *testing.T) *shell {
	// Commands listen for signals. The goroutines that deliver signals start on first use, which
	// must not be inside a bubble.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	stop()
	s := &shell{token: string(node.GenerateSecret()), vars: map[string]string{"DIR": t.TempDir()}}
	t.Setenv("OARLOCK_URL", "http://admin")
	t.Setenv("OARLOCK_TOKEN", s.token)
	return s
}

func (s *shell) admin(n *node.Node) http.Handler {
	return admin.Handler(n, &admin.Options{
		Audit:     slog.New(slog.DiscardHandler),
		Authorize: admin.BearerTokens(map[string]admin.Access{s.token: {User: "operator", Permissions: admin.AllPermissions()}}),
	})
}

// serve points the commands at a handler, over a network in memory.
func (s *shell) serve(t *testing.T, h http.Handler) {
	var web nodetest.Web
	server := &http.Server{Handler: h}
	go server.Serve(web.Listen("admin:80")) // stops when the server is closed
	t.Cleanup(func() { server.Close() })
	s.client = &http.Client{Transport: &http.Transport{DialContext: web.DialContext}}
}

// run runs each command line with --json. The facts begin with the name of the situation.
func (s *shell) run(t *testing.T, situation string, lines ...string) {
	for _, line := range lines {
		name := situation + ": " + line
		stdout, err := s.execute(t.Context(), strings.Fields(line+" --json"))
		s.facts = append(s.facts, fmt.Sprintf("%s: exit %d", name, cli.ExitCode(err)))
		if cli.ExitCode(err) == cli.ExitError || len(stdout) == 0 {
			t.Logf("%s: %v", name, err)
			continue
		}
		var printed any
		if err := json.Unmarshal(stdout, &printed); err != nil {
			t.Errorf("%s: got %q, want one JSON value: %v", name, stdout, err)
		}
		s.facts = append(s.facts, valueFacts(name+": $", printed)...)
		s.facts = append(s.facts, enumFacts(name, stdout)...)
	}
}

func (s *shell) execute(ctx context.Context, args []string) ([]byte, error) {
	for i := range args {
		args[i] = os.Expand(args[i], func(name string) string { return s.vars[name] })
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var stdout bytes.Buffer
	cmd := cli.New(&cli.Options{HTTP: s.client})
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetErr(io.Discard)
	cmd.SetOut(&stdout)
	if args[0] == "dev" { // runs until it is interrupted
		cmd.SetOut(io.MultiWriter(&stdout, cancelOnWrite(cancel)))
	}
	err := cmd.ExecuteContext(ctx)
	return stdout.Bytes(), err
}

type cancelOnWrite context.CancelFunc

func (cancel cancelOnWrite) Write(b []byte) (int, error) {
	cancel()
	return len(b), nil
}

// enumFacts lists the values of the fields that scripts compare with constants.
func enumFacts(name string, output []byte) (facts []string) {
	for _, m := range regexp.MustCompile(`"(verdict|state|role|type)": ?("\w+")`).FindAllSubmatch(output, -1) {
		facts = append(facts, fmt.Sprintf("%s: has %s %s", name, m[1], m[2]))
	}
	return facts
}
