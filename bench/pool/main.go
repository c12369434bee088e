// Pool measures package node/pool with real processes on this machine: three nodes with replicas,
// and workers without. It exits with status 1 after failed requests, expired leases, needless stops or
// moves, log entries while idle, or an unbalanced load. docs/benchmarks.md has the results.
//
//	go run ./bench/pool
//	go run ./bench/pool -workers 200 -per-process 25 -diskless -partitions 20000 -shards 16 -run idle,crash,deploy
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// options are the sizes of a run.
type options struct {
	partitions, workers, perProcess, rounds, shards int
	diskless                                        bool
	phases                                          string
	idle                                            time.Duration
}

func main() {
	var o options
	flag.IntVar(&o.partitions, "partitions", 4096, "number of partitions")
	flag.IntVar(&o.workers, "workers", 24, "number of workers")
	flag.IntVar(&o.perProcess, "per-process", 1, "number of workers that share a process")
	flag.IntVar(&o.rounds, "rounds", 5, "how often a worker joins, leaves and is killed")
	flag.DurationVar(&o.idle, "idle", 20*time.Second, "how long the idle cluster rests, and then how long it is measured")
	flag.IntVar(&o.shards, "shards", 4, "number of shards")
	flag.BoolVar(&o.diskless, "diskless", false, "run the workers without directories")
	flag.StringVar(&o.phases, "run", allPhases, "the phases to run after the start, in order")
	child := flag.String("child", "", "internal: run one process with this configuration")
	flag.Parse()

	var err error
	switch {
	case *child != "":
		err = runChild(*child)
	case o.workers < 2 || o.partitions <= o.workers || o.rounds < 1 || o.idle <= 0:
		err = errors.New("give at least 2 workers, more partitions than workers, 1 round and an idle time")
	case o.perProcess < 1 || o.workers%o.perProcess != 0 || o.workers == o.perProcess:
		err = errors.New("-per-process must divide the workers into two or more equal processes")
	default:
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		err = measure(ctx, o, os.Stdout)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
