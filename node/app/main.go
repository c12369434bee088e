package app

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cli"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

// Options configures [MainWith] and [Run]. A nil pointer selects the defaults.
type Options struct {
	// Flags are the program's own flags. They are parsed together with those of this package, and take
	// one dash or two. A flag of the program hides a flag of this package with the same name, whose
	// environment variable still works. Nil means flag.CommandLine in MainWith, and no flags in Run.
	Flags *flag.FlagSet
	// Config may change the node's configuration after the flags and variables have been read. An
	// error stops the program.
	Config func(*node.Config) error
	// Logger receives all logs. Nil means a logger on Stderr that follows --log-level and --json.
	Logger *slog.Logger
	// Stdout and Stderr default to those of the process.
	Stdout, Stderr io.Writer

	setDefaultLogger bool
}

// Main runs the service with the process's arguments until a signal stops it, and then exits. The exit
// code is 0 after a graceful shutdown, --fatal-exit-code if a restart cannot help, and otherwise 1.
//
// Main parses the flags of package flag too, so do not call flag.Parse. If the program has called
// slog.SetDefault, all logs go to that logger. Otherwise Main makes its own logger the default, and
// the output of package log shows at every --log-level.
func Main(setup SetupFunc) { MainWith(nil, setup) }

// MainWith is [Main] with options.
func MainWith(opts *Options, setup SetupFunc) {
	o := opts.withDefaults()
	args := os.Args[1:]
	if isCommand(args) { // The commands handle signals, and print their errors.
		os.Exit(cli.ExitCode(o.runCommand(context.Background(), args[1:])))
	}
	o.Flags = cmp.Or(o.Flags, flag.CommandLine)
	o.Logger = cmp.Or(o.Logger, customDefaultLogger())
	o.setDefaultLogger = o.Logger == nil

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // A second signal ends the process.
	ctx, _ = service.OutliveTerminal(ctx)
	err := o.runService(ctx, args, setup)
	if err == nil {
		os.Exit(cli.ExitOK)
	}
	_, _ = fmt.Fprintln(o.Stderr, "Error:", printable.Escape(err.Error()))
	if fatal, ok := errors.AsType[*service.FatalError](err); ok {
		os.Exit(fatal.Code)
	}
	os.Exit(cli.ExitError)
}

// Run is [Main] for tests. It takes the arguments that follow the program's name, shuts down when ctx
// ends instead of at a signal, and returns instead of exiting. The result is nil after a graceful
// shutdown. Several services may run in one process, but all read the same environment variables.
func Run(ctx context.Context, args []string, opts *Options, setup SetupFunc) error {
	o := opts.withDefaults()
	if isCommand(args) {
		return o.runCommand(ctx, args[1:])
	}
	return o.runService(ctx, args, setup)
}

func (o *Options) withDefaults() *Options {
	d := *cmp.Or(o, &Options{})
	d.Stdout = cmp.Or[io.Writer](d.Stdout, os.Stdout)
	d.Stderr = cmp.Or[io.Writer](d.Stderr, os.Stderr)
	return &d
}

// customDefaultLogger returns the logger that the program has passed to slog.SetDefault, or nil.
// Package slog has no other way to tell than the type of its own handler.
func customDefaultLogger() *slog.Logger {
	if fmt.Sprintf("%T", slog.Default().Handler()) == "*slog.defaultHandler" {
		return nil
	}
	return slog.Default()
}

func (o *Options) runService(ctx context.Context, args []string, setup SetupFunc) error {
	if setup == nil {
		return fmt.Errorf("%w: the set-up function is nil", node.ErrInvalid)
	}
	f := newFlags()
	err := f.parse(args, o.Flags, o.Stdout)
	if errors.Is(err, pflag.ErrHelp) {
		return nil
	} else if err != nil {
		return f.Fatal(err)
	}
	s, err := o.configure(f)
	if err != nil {
		return f.Fatal(err)
	}
	if f.dev {
		cleanUp, err := f.applyDev(s)
		if err != nil {
			return f.Fatal(err)
		}
		defer cleanUp()
	}
	if s.Config.Bind == "" && s.Config.Dir == "" {
		return f.Fatal(errors.New("give --dev for a local trial, or --dir, --bind and --join for a cluster: see --help"))
	}
	budget, err := f.budget(s.Config)
	if err != nil {
		return f.Fatal(err)
	}
	f.ShutdownTimeout = budget.total
	listener, err := s.Listen("--http", cmp.Or(f.http, defaultHTTP))
	if err != nil {
		return err
	}
	defer listener.Close()
	w := &work{setup: setup, log: o.Logger, listener: listener, budget: budget, paused: f.paused}
	s.Work = w.run
	err = s.Run(ctx)
	if f.dev {
		return f.explainDev(err, s.Config.Dir)
	}
	return err
}

// configure reads the settings, and completes o.Logger.
func (o *Options) configure(f *flags) (_ *service.Service, err error) {
	s := &service.Service{Flags: f.Flags, Audit: o.Logger, Metrics: prometheus.DefaultGatherer, Input: processInput()}
	s.Config, err = f.Load(s.Input)
	if err != nil {
		return nil, err
	}
	if o.Logger == nil {
		o.Logger = f.logger(o.Stderr)
		s.Audit = f.Slog(o.Stderr, slog.LevelInfo) // --log-level must not hide what operators change.
	}
	if o.setDefaultLogger {
		slog.SetDefault(o.Logger)
		// Package log has no levels, and its last line often says why the process has ended.
		log.SetOutput(slog.NewLogLogger(f.Slog(o.Stderr, slog.LevelInfo).Handler(), slog.LevelInfo).Writer())
	}
	if o.Config != nil {
		err = o.Config(&s.Config)
	}
	if s.Config.Logger == nil {
		s.Config.Logger = node.SlogLogger(o.Logger)
	}
	return s, err
}
