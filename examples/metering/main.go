//go:build unix

// Metering counts each customer's usage exactly once, enforces a quota, and bills at the end of each
// period. service.go is the service, and this file starts its node and its HTTP server.
//
//	go run ./examples/metering
//
// With -process, the program is one process of the service. Otherwise it runs a demo.
package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
	"github.com/oarlock/oarlock/node"
)

func main() {
	config := node.Config{Bootstrap: 3, Shards: 4}
	flag.StringVar(&config.Name, "process", "", "run one process with this `name`, instead of the demo")
	flag.StringVar(&config.Dir, "dir", "", "the node's data `directory`")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's `address`")
	join := flag.String("join", "", "comma-separated `addresses` of other nodes")
	addr := flag.String("http", "127.0.0.1:0", "the `address` of the HTTP API")
	period := flag.Duration("period", 5*time.Second, "the length of a billing period")
	limit := flag.Duration("limit", time.Minute, "the demo's time limit")
	flag.Parse()
	if config.Name == "" {
		demo.Main(*limit, script)
	}
	config.Join = strings.FieldsFunc(*join, func(r rune) bool { return r == ',' })
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, config, *addr, *period); err != nil && !errors.Is(err, context.Canceled) {
		slog.Error("stopped", "err", err)
		os.Exit(2)
	}
}

// run serves until ctx ends, and then hands its customers over.
func run(ctx context.Context, config node.Config, addr string, period time.Duration) error {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	defer n.Close()
	slog.Info("listening", "node", n.Addr(), "http", listener.Addr().String())
	handler, err := newService(ctx, n, period)
	if err != nil {
		return err
	}
	server, failed := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}, make(chan error, 1)
	go func() { failed <- server.Serve(listener) }() // stops at Shutdown
	slog.Info("ready")
	select {
	case err = <-failed:
	case <-n.Done():
		return n.Err()
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(ctx), n.Shutdown(ctx))
}

// script is the demo: the usage, the event's ID and the alarm survive a crash of every process.
func script(c *demo.Cluster) {
	all := []string{"meter-1", "meter-2", "meter-3"}
	c.Start(all...)
	c.Request(all[0], "PUT", "/meters/acme/events/1?units=2000", "", http.StatusTooManyRequests)
	c.Request(all[1], "PUT", "/meters/acme/events/2?units=600", "", http.StatusOK)
	for _, name := range all {
		c.Kill(name)
	}
	c.Start(all...)
	c.AwaitAny("invoice")
	c.Request(all[2], "PUT", "/meters/acme/events/2?units=600", "", http.StatusOK)
	c.Request(all[0], "GET", "/meters/acme", "", http.StatusOK)
}
