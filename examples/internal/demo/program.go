//go:build unix

package demo

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"
)

// A Program adds a demo to a service on package app.
type Program struct {
	// Flags are those of the demo, and take one dash. They include the service's own flags.
	Flags *flag.FlagSet

	shards          int
	limit, election time.Duration
	// These flags describe one process.
	process, dir, bind, join, http string
	stateless                      bool
}

// New returns a program whose cluster has the given number of shards, with a default time limit. The
// service must already have defined its flags.
func New(shards int, limit time.Duration) *Program {
	f := flag.NewFlagSet(os.Args[0], flag.ExitOnError)
	p := &Program{Flags: f, shards: shards}
	flag.VisitAll(func(own *flag.Flag) { f.Var(own.Value, own.Name, own.Usage) })
	f.DurationVar(&p.limit, "limit", limit, "the demo's time limit")
	f.DurationVar(&p.election, "election", 0, "a fixed election timeout; by default the timeout adapts")
	f.StringVar(&p.process, "process", "", "run only the demo's process with this `name`")
	f.StringVar(&p.dir, "dir", "", "the process's data `directory`")
	f.StringVar(&p.bind, "bind", "127.0.0.1:7400", "the `address` of the process's node")
	f.StringVar(&p.join, "join", "", "comma-separated `addresses` of other nodes")
	f.StringVar(&p.http, "http", "127.0.0.1:0", "the `address` of the process's HTTP server")
	f.BoolVar(&p.stateless, "stateless", false, "the process keeps no replicas")
	return p
}

// Run runs the script and exits. It returns instead if this process is to call app.Main, either
// because the arguments are for package app or because the process is part of a demo.
func (p *Program) Run(script func(*Cluster)) {
	args := os.Args[1:]
	if len(args) > 0 && (strings.HasPrefix(args[0], "--") || args[0] == "oarlock") {
		return
	}
	_ = p.Flags.Parse(args) // An error ends the process.
	if p.process == "" {
		runScript(p.limit, p.sharedFlags(), script)
	}
	os.Args = append(os.Args[:1], p.appFlags()...)
	slog.SetDefault(slog.New(splitHandler{slog.NewJSONHandler(os.Stdout, nil), slog.NewTextHandler(os.Stderr, nil)}))
}

// sharedFlags returns the flags that the demo passes on to all of its processes.
func (p *Program) sharedFlags() (shared []string) {
	p.Flags.Visit(func(f *flag.Flag) {
		if !slices.Contains([]string{"process", "dir", "bind", "join", "http", "stateless"}, f.Name) {
			shared = append(shared, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return shared
}

func (p *Program) appFlags() []string {
	flags := []string{
		"--name=" + p.process, "--dir=" + p.dir, "--bind=" + p.bind, "--http=" + p.http,
		"--shutdown-delay=0s", // The demo's load balancer drops a process before the signal.
	}
	if p.join != "" {
		flags = append(flags, "--join="+p.join)
	}
	if p.election != 0 {
		flags = append(flags, "--election-timeout="+p.election.String())
	}
	if p.stateless {
		return append(flags, "--no-replicas")
	}
	return append(flags, "--bootstrap=3", fmt.Sprint("--shards=", p.shards))
}
