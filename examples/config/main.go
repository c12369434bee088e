//go:build unix

// Config is a shop whose feature flags change while it runs. All processes share one typed record,
// and each sees a change within milliseconds.
//
//	go run ./examples/config
//
// With -process, the program is one process of the service. Otherwise it runs a demo. To make the
// service your own, copy this file and delete the function script and the lines that use it.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
	"github.com/oarlock/oarlock/node"
)

const key = "flags/shop"

// Flags are the settings that change at run time. They are one record, so no reader sees half of a
// change.
type Flags struct {
	NewCheckout int    // percent of the customers that get the new checkout
	Banner      string // shown to all customers
}

// validate runs before each write. It also runs after each read, because another program may have
// written the record.
func validate(f Flags) error {
	if f.NewCheckout < 0 || f.NewCheckout > 100 {
		return fmt.Errorf("NewCheckout is %d, want 0 to 100", f.NewCheckout)
	}
	return nil
}

func main() {
	config := node.Config{Bootstrap: 3, Shards: 1}
	flag.StringVar(&config.Name, "process", "", "run one process with this `name`, instead of the demo")
	flag.StringVar(&config.Dir, "dir", "", "the node's data `directory`")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's `address`")
	join := flag.String("join", "", "comma-separated `addresses` of other nodes")
	addr := flag.String("http", "127.0.0.1:0", "the HTTP server's `address`")
	limit := flag.Duration("limit", 28*time.Second, "the demo's time limit")
	flag.Parse()
	if config.Name == "" {
		demo.Main(*limit, script)
	}
	config.Join = strings.FieldsFunc(*join, func(r rune) bool { return r == ',' })
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, config, *addr); err != nil && !errors.Is(err, context.Canceled) {
		slog.Error("stopped", "err", err)
		os.Exit(2)
	}
}

// run serves the shop until ctx ends.
func run(ctx context.Context, config node.Config, addr string) error {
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
	if err := n.Ready(ctx); err != nil {
		return err
	}

	s := &shop{flags: node.Typed[Flags]{Shard: n.Shard("flags"), Validate: validate}}
	if s.live, err = s.flags.Live(ctx, key, Flags{}); err != nil { // Flags{} is the default.
		return err
	}
	go s.logChanges(ctx) // stops with ctx

	mux := http.NewServeMux()
	mux.HandleFunc("GET /checkout/{customer}", s.checkout)
	mux.HandleFunc("PATCH /flags", s.changeFlags) // A real service restricts this route.
	server := &http.Server{Handler: mux, ReadTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }() // stops with the server
	defer server.Close()
	slog.Info("ready")
	select {
	case err := <-failed:
		return err
	case <-n.Done():
		return n.Err()
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(server.Shutdown(ctx), n.Shutdown(ctx))
}

type shop struct {
	flags node.Typed[Flags]
	live  *node.Live[Flags]
}

// checkout uses the flags. Load only reads memory, so it is cheap enough for every request.
func (s *shop) checkout(w http.ResponseWriter, r *http.Request) {
	customer, err := strconv.ParseUint(r.PathValue("customer"), 10, 64)
	if err != nil {
		http.Error(w, "the customer must be a number", http.StatusBadRequest)
		return
	}
	flags := s.live.Load()
	_, _ = fmt.Fprintf(w, "new checkout: %t, banner: %q\n", int(customer%100) < flags.NewCheckout, flags.Banner)
}

// changeFlags sets the fields that the request's JSON names. Update retries after a conflict, so a
// concurrent change of another field is not lost.
func (s *shop) changeFlags(w http.ResponseWriter, r *http.Request) {
	var patch struct {
		NewCheckout *int
		Banner      *string
	}
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096))
	body.DisallowUnknownFields()
	if err := body.Decode(&patch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	revision, err := s.flags.Update(r.Context(), key, func(f Flags, _ bool) (Flags, error) {
		if patch.NewCheckout != nil {
			f.NewCheckout = *patch.NewCheckout
		}
		if patch.Banner != nil {
			f.Banner = *patch.Banner
		}
		return f, nil
	})
	switch {
	case errors.Is(err, node.ErrBadValue):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_, _ = fmt.Fprintln(w, "revision", revision)
	}
}

// logChanges logs the flags now and after each change, until ctx ends.
func (s *shop) logChanges(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.live.Changed() // Call this first, so that no change is missed.
		slog.Info("flags", "value", s.live.Load())
		if err := s.live.Err(); err != nil {
			slog.Warn("keeping the last valid flags", "err", err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// script is the demo.
func script(c *demo.Cluster) {
	all := []string{"app-1", "app-2", "app-3"}
	c.Start(all...)
	c.Request("app-1", "PATCH", "/flags", `{"NewCheckout":10}`, http.StatusOK)
	c.Await(`"NewCheckout":10`, all...)
	c.Request("app-2", "PATCH", "/flags", `{"NewCheckout":150}`, http.StatusBadRequest)
	c.Kill("app-1")
	c.Request("app-2", "PATCH", "/flags", `{"Banner":"Sale"}`, http.StatusOK)
	c.Start("app-1")
	c.Request("app-1", "GET", "/checkout/7", "", http.StatusOK)
	c.Await(`"Banner":"Sale"`, all...)
}
