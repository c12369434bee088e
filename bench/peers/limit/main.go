// Command limit compares package node/limit with go-redis/redis_rate and Gubernator, and checks how
// much it allows during rollouts and crashes. All processes listen on loopback only.
//
// In the comparison every call is allowed, so none is answered from a remembered refusal. Redis runs as
// one server without persistence. Gubernator runs as three servers, and gets one gRPC request for each
// call. Embedding Gubernator would save that hop.
//
// The comparison needs redis-server, gubernator and etcd in PATH. Gubernator finds its peers through
// etcd, because its gossip cannot run twice on one host. Its module depends on Kubernetes, so it is
// installed separately:
//
//	go install github.com/gubernator-io/gubernator/v2/cmd/gubernator@v2.13.0
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"time"
)

const members = 3

type settings struct {
	rounds, callers int
	length          time.Duration
	faults          bool
}

func main() {
	var s settings
	flag.IntVar(&s.rounds, "rounds", 5, "interleaved rounds of the comparison; 0 skips it")
	flag.IntVar(&s.callers, "callers", 64, "callers in all processes together")
	flag.DurationVar(&s.length, "length", time.Second, "length of one measurement")
	flag.BoolVar(&s.faults, "faults", true, "count the allowed calls during a rollout and during crashes")
	child := flag.Bool("child", false, "internal: run as a member")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var err error
	if *child {
		err = serve(ctx)
	} else {
		err = run(ctx, s)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, s settings) error {
	c := &cluster{}
	defer c.stop()
	if err := c.start(ctx); err != nil {
		return err
	}
	if s.rounds > 0 {
		if err := compare(ctx, c, s); err != nil {
			return err
		}
	}
	if s.faults {
		return checkFaults(ctx, c)
	}
	return nil
}
