package app

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/service"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

const (
	defaultHTTP  = "127.0.0.1:8080"
	defaultDelay = 5 * time.Second

	devDelayUsage = "; 0s with --dev"
)

// flags are the flags of oarlock serve, and those of this package.
type flags struct {
	*service.Flags
	http   string
	delay  time.Duration
	dev    bool
	paused pausedTasks
}

func newFlags() *flags {
	f := &flags{Flags: service.NewFlags()}
	f.Set.StringVar(&f.http, "http", "", "serve the service's requests at `HOST:PORT` (default "+defaultHTTP+")")
	f.Set.DurationVar(&f.delay, "shutdown-delay", defaultDelay, "how long to keep serving after /readyz begins to fail"+devDelayUsage)
	f.Set.DurationVar(&f.Config.DrainTimeout, "drain-timeout", 0, "how long requests may take when their work moves; tasks then get another half of this time (default 10s)")
	f.Set.Lookup("shutdown-timeout").Usage += "; the default grows with --drain-timeout"
	f.Set.Var(&f.paused, "pause-tasks", "never run these tasks in this process, as `SET/KEY,...`; needs no quorum")
	f.Set.BoolVar(&f.dev, "dev", false, "run a cluster of one node on loopback; without --dir, its data is deleted at the end")
	settings.ReadDecimals(f.Set)
	return f
}

// parse sets these flags and the user's. It returns pflag.ErrHelp after it has written the help.
//
// A flag of the user hides one of these with the same name, because a release that adds a flag must
// not break a program. The hidden setting keeps its environment variable.
func (f *flags) parse(args []string, own *flag.FlagSet, help io.Writer) error {
	program := filepath.Base(os.Args[0])
	all := pflag.NewFlagSet(program, pflag.ContinueOnError)
	all.SetOutput(io.Discard)
	all.Usage = func() {
		_, _ = fmt.Fprintf(help, "Usage:\n  %[1]s [flags]\n  %[1]s oarlock COMMAND\n\nFlags:\n%s", program, all.FlagUsages())
	}
	all.AddGoFlagSet(own)
	f.AddTo(all) // This skips the names that are taken.
	if err := all.Parse(withTwoDashes(args, all)); err != nil {
		return fmt.Errorf("%w: see %s --help", settings.CheckParseError(err), program)
	}
	if all.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: see %s --help", all.Arg(0), program)
	}
	return nil
}

// applyDev completes the settings for --dev. The caller must call cleanUp once the node is closed.
func (f *flags) applyDev(s *service.Service) (cleanUp func(), err error) {
	c := &s.Config
	if len(c.Join) > 0 {
		return nil, errors.New("--dev creates a cluster of its own: give no --join or OARLOCK_JOIN")
	}
	c.Bootstrap = 1
	c.Replicas = 1
	c.Discover = nil
	c.Ephemeral = false // No replacement comes, so the stop must not wait for one.
	s.TrustLoopback = true
	if c.Bind == "" {
		c.Bind = "127.0.0.1:0"
		s.DefaultListen = service.DevListen
	}
	if !f.Given("shutdown-delay") {
		f.delay = 0
	}
	if c.Dir != "" {
		return func() {}, nil
	}
	dir, err := os.MkdirTemp("", "oarlock-dev-")
	c.Dir = dir
	return func() { _ = os.RemoveAll(dir) }, err // The system cleans its temporary files too.
}

// explainDev replaces the node's complaint about the one replica that applyDev has asked for.
func (f *flags) explainDev(err error, dir string) error {
	if !errors.Is(err, base.ErrOtherReplicas) {
		return err
	}
	return f.Fatal(fmt.Errorf("--dev runs a cluster of one node, but %s belongs to a cluster with several replicas: "+
		"give another --dir, or start that cluster's nodes without --dev", dir))
}

// logger returns the logger that --log-level and --json select.
func (f *flags) logger(w io.Writer) *slog.Logger {
	// The levels of both packages are evenly spaced, and "off" follows the highest.
	return f.Slog(w, slog.Level(f.LogLevel()-hclog.Info)*(slog.LevelWarn-slog.LevelInfo))
}

func processInput() *settings.Input {
	return &settings.Input{Stdin: func() (io.Reader, error) { return os.Stdin, nil }}
}
