// Crdt measures package node/crdt with real processes: how long a write takes to reach every node,
// and how long the nodes take to converge after a partition. The exit status is 1 if a write
// takes over a second at the 99th percentile, or converging ever takes over 5 s.
//
// Each process has its own network namespace, and the host's network is never touched. The program
// needs Linux, user namespaces and the ip command.
//
//	go run ./bench/crdt
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// options are the sizes of a run.
type options struct {
	nodes, rounds           int
	write, partition, pause time.Duration
}

func main() {
	var o options
	flag.IntVar(&o.nodes, "nodes", 25, "number of processes")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds")
	flag.DurationVar(&o.write, "write", 4*time.Second, "how long the connected nodes write in each round")
	flag.DurationVar(&o.partition, "partition", 15*time.Second, "how long each partition lasts, plus up to 2 s")
	flag.DurationVar(&o.pause, "pause", 500*time.Millisecond, "mean pause between a node's writes to each value")
	parent := flag.String("parent", "", "internal: run the measurement in this directory")
	isChild := flag.Bool("child", false, "internal: run one node")
	flag.Parse()

	var err error
	switch {
	case *isChild:
		err = proc.Serve(new(child).obey)
	case o.nodes < 3 || o.nodes > 250 || o.rounds < 1 || min(o.write, o.partition, o.pause) <= 0:
		err = errors.New("give 3 to 250 nodes, at least 1 round, and positive durations")
	case *parent != "":
		err = measure(o, *parent)
	default:
		err = runIsolated()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runIsolated runs the measurement in a new process with its own network.
func runIsolated() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "oarlock-crdt")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	cmd := isolatedSelf(ctx, append([]string{"-parent", dir}, os.Args[1:]...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

func isolatedSelf(ctx context.Context, args ...string) *exec.Cmd {
	cmd := proc.Self(ctx, args...)
	isolate(cmd)
	return cmd
}
