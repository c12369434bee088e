//go:build unix

// Discovery is a server that registers the service "orders", and a client that finds the servers and
// calls them. A process is a client if its name begins with "client".
//
//	go run ./examples/discovery
//
// That command runs a demo. With the flags of package app, such as --dev, the program is one process of
// the service.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/discovery"
)

func main() {
	callers := flag.Int("callers", 8, "a client's number of concurrent callers")
	runDemo() // Delete this line and demo.go in a service of your own.
	app.Main(func(ctx context.Context, a *app.App) error {
		if *callers < 1 {
			return fmt.Errorf("--callers is %d: give at least 1", *callers)
		}
		if err := a.Node.Ready(ctx); err != nil {
			return err
		}
		if strings.HasPrefix(a.Node.Name(), "client") {
			a.Go(func(ctx context.Context) error { return runClient(ctx, a.Node, *callers) })
		} else {
			setUpServer(a)
		}
		return nil
	})
}

// setUpServer starts one instance of the service.
func setUpServer(a *app.App) {
	n, addr := a.Node, a.Addr().String()
	a.Mux.HandleFunc("POST /orders", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, n.Name()) })
	a.Mux.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	a.Mux.Handle("/discovery/", http.StripPrefix("/discovery", discovery.Handler(n)))

	// A shutdown delists the instance, and serves on until the clients have had time to notice.
	options := &discovery.RegisterOptions{TTL: 6 * time.Second, Check: discovery.HTTPCheck("http://"+addr+"/health", nil)}
	a.Go(func(ctx context.Context) error {
		return discovery.Register(ctx, n, discovery.Service{Name: "orders", Addr: addr}, options)
	})
}

// runClient calls the service until ctx ends, and logs each change of its instances.
func runClient(ctx context.Context, n *node.Node, callers int) error {
	list, err := discovery.Watch(ctx, n, "orders", nil)
	if err != nil {
		return err
	}
	defer list.Close()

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
		case <-ctx.Done():
		}
	}
	calling.Wait()
	return nil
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
