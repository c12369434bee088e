//go:build unix

// Discovery is a server that registers the service "orders", and a client that finds the servers and
// calls them. A process is a client if its name begins with "client".
//
//	go run ./examples/discovery
//
// With -process, the program is one process of the service. Otherwise it runs a demo. To make the
// service your own, copy this file and delete the function script and the lines that use it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
)

func main() {
	config := node.Config{}
	flag.StringVar(&config.Name, "process", "", "run one process with this `name`, instead of the demo")
	flag.StringVar(&config.Dir, "dir", "", "the node's data `directory`")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's `address`")
	join := flag.String("join", "", "comma-separated `addresses` of other nodes")
	addr := flag.String("http", "127.0.0.1:0", "the HTTP server's `address`")
	flag.DurationVar(&config.ElectionTimeout, "election", time.Second, "ElectionTimeout; TTL is three times this, Linger twice")
	callers := flag.Int("callers", 8, "a client's number of concurrent callers")
	limit := flag.Duration("limit", time.Minute, "the demo's time limit")
	flag.Parse()
	if *callers < 1 {
		fmt.Fprintf(os.Stderr, "-callers is %d: give at least 1\n", *callers)
		os.Exit(2)
	}
	if config.Name == "" {
		demo.Main(*limit, script)
	}
	config.Join = strings.FieldsFunc(*join, func(r rune) bool { return r == ',' })
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, config, *addr, *callers); err != nil && !errors.Is(err, context.Canceled) {
		slog.Error("stopped", "err", err)
		os.Exit(2)
	}
}

func run(ctx context.Context, config node.Config, addr string, callers int) error {
	if strings.HasPrefix(config.Name, "client") {
		config.NoReplicas = true
		return runClient(ctx, config, callers)
	}
	config.Bootstrap, config.Shards = 3, 1
	return runServer(ctx, config, addr)
}

// runServer runs one instance of the service until ctx ends.
func runServer(ctx context.Context, config node.Config, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	defer l.Close()
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	defer n.Close()
	slog.Info("listening", "node", n.Addr(), "http", l.Addr().String())

	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, n.Name()) })
	mux.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("/discovery/", http.StripPrefix("/discovery", discovery.Handler(n)))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(l) }() // stops with the server; if it fails, so does the health check
	defer server.Close()
	if err := n.Ready(ctx); err != nil {
		return err
	}
	slog.Info("ready")

	// Register returns once the instance is delisted and clients have had time to notice.
	addr = l.Addr().String()
	err = discovery.Register(ctx, n, discovery.Service{Name: "orders", Addr: addr}, &discovery.RegisterOptions{
		TTL:    3 * config.ElectionTimeout,
		Linger: 2 * config.ElectionTimeout,
		Check:  discovery.HTTPCheck("http://"+addr+"/health", nil),
	})
	if ctx.Err() == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(server.Shutdown(ctx), n.Shutdown(ctx))
}

// runClient calls the service until ctx ends, and logs each change of its instances.
func runClient(ctx context.Context, config node.Config, callers int) error {
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	defer n.Close()
	slog.Info("listening", "node", n.Addr())
	if err := n.Ready(ctx); err != nil {
		return err
	}
	list, err := discovery.Watch(ctx, n, "orders", nil)
	if err != nil {
		return err
	}
	defer list.Close()
	slog.Info("ready")

	// Requests for http://orders/ go to the service's instances.
	c := &client{http: http.Client{Transport: discovery.NewTransport(list, nil), Timeout: 30 * time.Second}}
	var calling sync.WaitGroup
	for ctx.Err() == nil {
		changed := list.Changed() // Call this first, so that no change is missed.
		instances := len(list.Instances())
		slog.Info("list changed", "instances", instances, "answered", c.answered.Load())
		for ; instances > 0 && callers > 0; callers-- { // The callers start with the first instance.
			calling.Go(func() { c.keepOrdering(ctx) }) // stops with ctx
		}
		select {
		case <-changed:
		case <-n.Done():
			return n.Err()
		case <-ctx.Done():
		}
	}
	calling.Wait()
	return n.Shutdown(context.WithoutCancel(ctx))
}

type client struct {
	http     http.Client
	answered atomic.Int64
}

// keepOrdering places orders until ctx ends. It repeats no order, because a server may have
// received a request that failed.
func (c *client) keepOrdering(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if err := c.order(); err != nil {
			slog.Error("call failed", "err", err)
		} else {
			c.answered.Add(1)
		}
	}
}

func (c *client) order() error {
	response, err := c.http.Post("http://orders/orders", "text/plain", strings.NewReader("1 oar"))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// script is the demo: a rolling restart under load, and then a crash.
func script(c *demo.Cluster) {
	servers := []string{"orders-1", "orders-2", "orders-3"}
	c.Start(append(servers, "client")...)
	c.Await("instances=3", "client")
	for _, name := range servers {
		c.Stop(name)
		c.Start(name)
		c.Await("instances=3", "client")
	}
	c.Kill("orders-2")
	c.Await("instances=2", "client")
	c.Request("orders-1", "GET", "/discovery/services/orders", "", http.StatusOK)
}
