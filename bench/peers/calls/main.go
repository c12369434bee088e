// Calls measures package node/call and Forward between real processes on loopback, all with TLS:
// the speed beside unary gRPC, a loss of quorum, and a rolling restart.
//
//	go run ./calls [-run speed,outage,restart]
//
// Three servers have 16 shards, and a fourth process without replicas makes the requests. Requests and
// replies have 100 bytes. Calls use call.Bytes. gRPC uses one connection to the same process, default
// options and a protobuf BytesValue. For an outage, two servers are killed and restarted, and the times
// count from the return of the first owner.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

type options struct {
	rounds, rate  int
	round, outage time.Duration
}

func main() {
	var o options
	names := flag.String("run", "speed,outage,restart", "the comma-separated `measurements`")
	flag.IntVar(&o.rounds, "rounds", 5, "interleaved rounds of speed")
	flag.DurationVar(&o.round, "time", time.Second, "the length of a round")
	flag.DurationVar(&o.outage, "outage", 20*time.Second, "how long the quorum is lost")
	flag.IntVar(&o.rate, "rate", 400, "forwarded requests per second")
	child := flag.Bool("child", false, "run as a process of the cluster")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if *child {
		err = runChild(ctx)
	} else {
		err = run(ctx, strings.Split(*names, ","), o)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "calls:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, names []string, o options) error {
	if o.rounds < 1 || o.rate < 1 || o.round <= 0 || o.outage <= 0 {
		return errors.New("-rounds, -rate, -time and -outage must be positive")
	}
	measurements := map[string]func(*cluster, context.Context, options) error{
		"speed": (*cluster).speed, "outage": (*cluster).outages, "restart": (*cluster).rollingRestart,
	}
	for _, name := range names {
		if measurements[name] == nil {
			return fmt.Errorf("-run has %q: give speed, outage or restart", name)
		}
	}
	c, err := newCluster()
	if err != nil {
		return err
	}
	err = c.start(ctx, 0, 1, 2, caller)
	for _, name := range names {
		if err == nil {
			err = measurements[name](c, ctx, o)
		}
	}
	c.Close()
	if err != nil {
		return fmt.Errorf("%w (the logs are in %s)", err, c.dir)
	}
	return os.RemoveAll(c.dir)
}
