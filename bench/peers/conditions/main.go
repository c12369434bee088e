//go:build linux

// Conditions measures whether a service keeps its work in busy processes and on slow disks.
//
//	go run ./conditions [flags] [CONDITION...]
//	go run ./conditions -onset -kill -parallel 4 busy=64 sync=400ms
//	go run ./conditions work=300,compute
//
// Three processes with GOMAXPROCS=2 own 16 shards and the 16 partitions of a pool. Each of these
// units makes a guarded write twice a second. The peer is the same program with 16 mutexes and 5 s
// sessions of three etcd servers, which have processes of their own.
//
// A condition applies to all three processes. It is a list of these terms, separated by commas:
//
//	calm      nothing
//	busy=N    N goroutines occupy Go's scheduler, with a raw poll that uses no core
//	compute   the goroutines of busy and work compute instead
//	sync=D    each sync takes D longer; with etcd, this applies to the servers
//	throttle  each process is stopped for 75 ms in every 100, as under a limit of half a core
//	work=N    the only units are N partitions, whose callbacks are busy goroutines and do not write;
//	          the peer runs the same goroutines without coordination
//
// The report has one row for each kind of unit:
//
//	lost      holds that were lost, and in parentheses the most of one unit
//	moved     holds that were handed over gracefully, counted in the same way
//	gap       the longest time for which some unit did not write, or with work, did not run
//	writes    successful writes after the grace period
//	failover  with -kill, the time until other processes run all units of the victim
//	status    the failover time that oarlock's status last showed for such units, and its cause
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

type options struct {
	grace, length, calm time.Duration
	onset, fixed, kill  bool
	only, logs, level   string
	parallel, rounds    int
}

func main() {
	var o options
	flag.DurationVar(&o.grace, "grace", time.Minute, "the first part of the condition, which is reported separately")
	flag.DurationVar(&o.length, "time", time.Minute, "how long to measure after the grace period")
	flag.BoolVar(&o.onset, "onset", false, "begin the condition suddenly in a settled cluster, instead of before the bootstrap")
	flag.BoolVar(&o.fixed, "fixed", false, "set oarlock's timeouts to their default values, instead of leaving them at zero")
	flag.BoolVar(&o.kill, "kill", false, "finally kill the process with the most units, and measure the failover")
	flag.DurationVar(&o.calm, "calm", 0, "with -kill, end the condition and wait this long before the kill")
	flag.StringVar(&o.only, "only", "", "run only this `system`: oarlock, etcd, or plain for the peer of work")
	flag.StringVar(&o.logs, "logs", "", "keep the logs of all processes in this `directory`")
	flag.StringVar(&o.level, "log-level", "info", "the `level` of oarlock's log")
	flag.IntVar(&o.parallel, "parallel", 1, "run this many clusters at once; a cluster that computes always runs alone")
	flag.IntVar(&o.rounds, "rounds", 1, "number of interleaved rounds")
	child := flag.Bool("child", false, "internal: run one process of the service")
	flag.Parse()

	var err error
	if *child {
		err = proc.Serve(newService().handle)
	} else {
		err = measure(o, flag.Args())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "conditions:", err)
		os.Exit(1)
	}
}

func measure(o options, conditions []string) error {
	runs, err := plan(o, conditions)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "oarlock-conditions-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	for rest := runs; len(rest) > 0 && ctx.Err() == nil; {
		group := rest[:min(o.parallel, len(rest))]
		if i := slices.IndexFunc(group, func(r *run) bool { return r.condition.Compute }); i >= 0 {
			group = group[:max(i, 1)]
		}
		err, rest = errors.Join(err, runTogether(ctx, group, dir)), rest[len(group):]
	}
	return errors.Join(err, report(os.Stdout, o, runs))
}

// plan checks the command line, and returns the runs in their order.
func plan(o options, conditions []string) (runs []*run, err error) {
	switch {
	case o.length <= 0 || o.parallel < 1 || o.rounds < 1:
		return nil, errors.New("-time, -parallel and -rounds must be positive")
	case o.grace < 0 || o.calm < 0:
		return nil, errors.New("-grace and -calm must not be negative")
	case o.calm > 0 && !o.kill:
		return nil, errors.New("-calm needs -kill")
	case len(conditions) == 0:
		conditions = []string{"busy=16", "busy=64", "busy=128", "sync=150ms", "sync=400ms", "busy=4,throttle"}
	}
	for _, text := range slices.Repeat(conditions, o.rounds) {
		c, err := parseCondition(text)
		if err != nil {
			return nil, err
		}
		for _, s := range []system{oarlock, c.peer()} {
			if o.only == "" || system(o.only) == s {
				runs = append(runs, &run{options: o, condition: c, system: s, name: fmt.Sprint(len(runs)+1, "-", text, "-", s)})
			}
		}
	}
	if len(runs) == 0 {
		return nil, fmt.Errorf("-only: no condition runs on a system named %q", o.only)
	}
	return runs, nil
}

func runTogether(ctx context.Context, group []*run, dir string) error {
	ports, err := proc.FreePorts(len(group) * portsPerRun)
	if err != nil {
		return err
	}
	return proc.Together(len(group), func(i int) error {
		r := group[i]
		r.dir, r.ports = filepath.Join(dir, r.name), ports[i*portsPerRun:][:portsPerRun]
		fmt.Fprintln(os.Stderr, "running", r.name)
		if err := r.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		return nil
	})
}
