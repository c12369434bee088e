package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/compat/testenv"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/node/sweep"
)

const scriptTimeout = 2 * time.Minute

func TestMain(m *testing.M) {
	flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))) // The tests mostly wait. The command line overrides this.
	testscript.Main(testenv.Isolated{M: m}, map[string]func(){
		"oarlock": func() { os.Exit(ExitCode(New(nil).Execute())) },
		// A service with flags and a hook of its own, which mounts the commands.
		"billing": func() {
			root := &cobra.Command{Use: "billing", PersistentPreRun: func(*cobra.Command, []string) { fmt.Fprintln(os.Stderr, "hook") }}
			root.PersistentFlags().BoolP("yesterday", "y", false, "")
			root.AddCommand(New(&Options{Name: "cluster", URL: os.Getenv("BILLING_ADMIN")}))
			os.Exit(ExitCode(root.Execute()))
		},
	})
}

// These scripts follow the runbooks that wait for gossip and for replicas to move.
func TestMixed_Runbooks(t *testing.T) {
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1")
	}
	runScripts(t, "testdata/mixed")
}

func runScripts(t *testing.T, dir string) {
	testscript.Run(t, testscript.Params{
		Dir: dir,
		Setup: func(e *testscript.Env) error {
			e.Values[stageKey{}] = &stage{}
			e.Setenv("GORACE", "atexit_sleep_ms=0")
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"cluster": staged((*stage).open), "node": staged((*stage).node), "serve": staged((*stage).serve),
			"exits": cmdExits, "until": cmdUntil, "capture": cmdCapture, "unescape": cmdUnescape, "harmless": cmdHarmless,
			"stuck-bootstrap": cmdStuckBootstrap,
		},
	})
}

type stageKey struct{}

// A stage is the cluster of a script.
type stage struct {
	cluster *devCluster
	ctx     context.Context
}

func staged(f func(*stage, *testscript.TestScript, []string)) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, _ bool, args []string) { f(ts.Value(stageKey{}).(*stage), ts, args) }
}

// cluster DIR NODES SHARDS [unready] starts a cluster in place of the previous one, and points the
// commands at it. $READER is a token that cannot change anything. With unready, it only opens node-1.
func (s *stage) open(ts *testscript.TestScript, args []string) {
	if s.cluster != nil {
		ts.Check(s.cluster.close())
	}
	o := devOptions{dir: ts.MkAbs(args[0]), nodes: number(ts, args[1]), shards: number(ts, args[2])}
	token, reader := string(node.GenerateSecret()), string(node.GenerateSecret())
	c := newDevCluster(o, hclog.NewNullLogger(), &admin.Options{
		Audit: slog.New(slog.DiscardHandler),
		Authorize: admin.BearerTokens(map[string]admin.Access{
			token:  {User: "operator", Permissions: admin.AllPermissions()},
			reader: {User: "reader", Permissions: []admin.Permission{admin.PermStatus, admin.PermRead}},
		}),
	})
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	server := httptest.NewServer(c)
	ts.Defer(func() {
		cancel()
		c.close()
		server.Close()
	})
	if slices.Contains(args, "unready") {
		ts.Check(c.start(ctx, "node-1", node.Config{}))
	} else {
		ts.Check(c.open(ctx))
	}
	s.cluster, s.ctx = c, ctx
	ts.Setenv("OARLOCK_URL", server.URL)
	ts.Setenv("OARLOCK_TOKEN", token)
	ts.Setenv("READER", reader)
}

// node start|stop|kill NAME does what the console of the dev command does. node bootstrap NAME
// starts a node that creates a cluster by itself.
func (s *stage) node(ts *testscript.TestScript, args []string) {
	switch args[0] {
	case "start":
		ts.Check(s.cluster.start(s.ctx, args[1], node.Config{}))
	case "bootstrap":
		ts.Check(s.cluster.start(s.ctx, args[1], node.Config{Bootstrap: 1, Shards: 1, Replicas: 1}))
	default:
		ts.Check(s.cluster.stop(s.ctx, args[1], args[0] == "stop"))
	}
}

// stuck-bootstrap DIR creates the directory of a node whose bootstrap plan needs a lost node.
func cmdStuckBootstrap(ts *testscript.TestScript, _ bool, args []string) {
	e, err := env.System()
	ts.Check(err)
	defer e.Clock.Close()
	dir, err := datadir.Open(e, ts.MkAbs(args[0]), 1)
	ts.Check(err)
	defer dir.Close()
	ts.Check(dir.Update(func(st *datadir.State) bool {
		set := &wire.ReplicaSet{Replicas: []*wire.Replica{{Id: 1, Node: st.ID}, {Id: 2, Node: "lost-node"}}}
		st.Plan = &wire.Plan{
			Id: "plan", Cluster: "cluster", Format: 1, Shards: 1, Replicas: 3,
			Nodes: []string{st.ID, "lost-node"}, Proposer: st.ID, Sets: []*wire.ReplicaSet{set, set},
		}
		return true
	}))
}

// serve NODE KIND SHARDKEY NAME starts a piece of the service's own work in the background.
func (s *stage) serve(ts *testscript.TestScript, args []string) {
	ctx, n, name := s.ctx, s.cluster.find(args[0]).Node, args[3]
	shard := n.Shard(args[2])
	work := map[string]func(){
		"lock": func() { shard.Lock(ctx, name, nil) },
		"polite-lock": func() {
			if l, err := shard.Lock(ctx, name, nil); err == nil {
				select {
				case <-l.Revoked():
					l.Unlock(ctx)
				case <-l.Done():
				}
			}
		},
		"campaign": func() { shard.Campaign(ctx, name, nil) },
		"job": func() {
			shard.RunOnce(ctx, name, nil, func(context.Context, *node.Run) ([]byte, error) { return []byte("ran"), nil })
		},
		"stuck-job": func() {
			shard.RunOnce(ctx, name, nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
				<-ctx.Done()
				return nil, context.Cause(ctx)
			})
		},
		"failing-cron": func() {
			cron.Run(ctx, n, name, cron.Every(24*time.Hour), &cron.Options{Logger: slog.New(slog.DiscardHandler)},
				func(context.Context, cron.Job) error { return errors.New("no \x1b[31mdatabase") })
		},
		"pool":           func() { demoPool(ctx, n) },
		"entity":         func() { countOnce(ctx, n, name, args[2]) },
		"sender":         func() { keepSending(ctx, n, name, args[2]) },
		"fill-tasks":     func() { fillTasks(ctx, n, name, args[2]) },
		"run-tasks":      func() { runTasks(ctx, n, name, args[2]) },
		"loop":           func() { runLoop(ctx, n, sweep.Loop{Name: name, Every: 24 * time.Hour}) },
		"scheduled-loop": func() { runLoop(ctx, n, sweep.Loop{Name: name, Schedule: cron.Every(24 * time.Hour)}) },
		"service": func() {
			discovery.Register(ctx, n, discovery.Service{Name: name, Addr: n.Addr(), Tags: map[string]string{"v": "\x1b[2J"}}, nil)
		},
	}[args[1]]
	go work() // Stops with the script.
}

func number(ts *testscript.TestScript, s string) int {
	n, err := strconv.Atoi(s)
	ts.Check(err)
	return n
}

// exits CODE PROGRAM ARGS... runs a program that must exit with that code.
func cmdExits(ts *testscript.TestScript, _ bool, args []string) {
	code := 0
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if want := number(ts, args[0]); code != want {
		ts.Fatalf("got exit code %d, want %d", code, want)
	}
}

// until PATTERN PROGRAM ARGS... repeats a program until its output or its error matches.
func cmdUntil(ts *testscript.TestScript, _ bool, args []string) {
	pattern := regexp.MustCompile("(?m)" + args[0])
	for deadline, pause := time.Now().Add(scriptTimeout), 20*time.Millisecond; ; pause = min(2*pause, time.Second) {
		ts.Exec(args[1], args[2:]...)
		if pattern.MatchString(ts.ReadFile("stdout") + ts.ReadFile("stderr")) {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("no match for %q", args[0])
		}
		<-time.After(pause)
	}
}

// capture VARIABLE PATTERN sets a variable to the first group of a match in the last output.
func cmdCapture(ts *testscript.TestScript, _ bool, args []string) {
	m := regexp.MustCompile("(?m)" + args[1]).FindStringSubmatch(ts.ReadFile("stdout"))
	if m == nil {
		ts.Fatalf("no match for %q", args[1])
	}
	ts.Setenv(args[0], m[1])
}

// unescape VARIABLE TEXT sets a variable to a text with Go escapes.
func cmdUnescape(ts *testscript.TestScript, _ bool, args []string) {
	s, err := strconv.Unquote(`"` + args[1] + `"`)
	ts.Check(err)
	ts.Setenv(args[0], s)
}

// harmless checks that the last output has nothing that a terminal would act on.
func cmdHarmless(ts *testscript.TestScript, _ bool, _ []string) {
	if out := ts.ReadFile("stdout") + ts.ReadFile("stderr"); !harmless(out) {
		ts.Fatalf("got the output %q", out)
	}
}

func harmless(out string) bool {
	return !slices.ContainsFunc(strings.Split(out, "\n"), func(line string) bool { return !printable.Is(line) })
}
