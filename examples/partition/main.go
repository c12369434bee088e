//go:build unix

// Partition is an HTTP service that keeps an account for each customer. Any process accepts any
// request, and calls the one process that owns the customer.
//
//	go run ./examples/partition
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
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

// balancerDelay is the time that the load balancer needs to notice that a process is not ready.
const balancerDelay = time.Second

var errNotBooked = errors.New("nothing was booked")

// book adds an amount to the balance of the customer that is its key.
var book = call.Method[int, booking]{Name: "book", Errors: []error{errNotBooked, node.ErrTooLarge}}

func main() {
	config := node.Config{Bootstrap: 3, Shards: 6}
	flag.StringVar(&config.Name, "process", "", "run one process with this `name`, instead of the demo")
	flag.StringVar(&config.Dir, "dir", "", "the node's data `directory`")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's `address`")
	join := flag.String("join", "", "comma-separated `addresses` of other nodes")
	addr := flag.String("http", "127.0.0.1:0", "the HTTP server's `address`")
	flag.DurationVar(&config.ElectionTimeout, "election", time.Second, "ElectionTimeout; raise it on a busy machine")
	clients := flag.Int("clients", 8, "the demo's number of clients")
	limit := flag.Duration("limit", 40*time.Second, "the demo's time limit")
	flag.Parse()
	if config.Name == "" {
		demo.Main(*limit, func(c *demo.Cluster) { script(c, *clients) })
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

// run serves the accounts until ctx ends.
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
	owned := &accounts{process: n.Name()}
	if _, err := book.Handle(n, owned.book); err != nil {
		return err
	}
	slog.Info("listening", "node", n.Addr(), "http", l.Addr().String())

	server := &http.Server{Handler: routes(ctx, n), ReadTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }() // stops with the server
	defer server.Close()
	if err := n.Ready(ctx); err != nil {
		return err
	}
	slog.Info("ready")
	select {
	case err := <-failed:
		return err
	case <-n.Done():
		return n.Err()
	case <-ctx.Done():
	}

	// Requests need the node, so the server stops first. The node then hands its customers over.
	time.Sleep(balancerDelay)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(server.Shutdown(ctx), n.Shutdown(ctx))
}

// routes returns the HTTP API. The process stops being ready when running ends.
func routes(running context.Context, n *node.Node) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /customers/{customer}", func(w http.ResponseWriter, r *http.Request) { postAmount(n, w, r) })
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		if running.Err() != nil {
			http.Error(w, "the process is shutting down", http.StatusServiceUnavailable)
		} else if err := n.Ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return mux
}

// postAmount runs on whichever process gets the request, and calls the customer's owner.
func postAmount(n *node.Node, w http.ResponseWriter, r *http.Request) {
	amount, err := strconv.Atoi(r.FormValue("amount"))
	if err != nil {
		http.Error(w, "the amount must be a whole number", http.StatusBadRequest)
		return
	}
	result, err := book.Call(r.Context(), n, r.PathValue("customer"), amount)
	switch {
	case err == nil:
		_ = json.NewEncoder(w).Encode(result) // fails if the client is gone
	case errors.Is(err, node.ErrUnknown), errors.Is(err, call.ErrPanic): // The amount may have been booked.
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case errors.Is(err, node.ErrTooLarge):
		http.Error(w, err.Error(), http.StatusBadRequest)
	default: // The handler did not run, or it returned errNotBooked.
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// accounts handles the calls for the customers that this process owns.
type accounts struct {
	process string
	locks   sync.Map // a *sync.Mutex for each customer
}

// book adds an amount to the customer's balance. No other process handles this customer now, so a
// mutex is enough. If this process is paused until another takes over, the guard rejects its write.
func (a *accounts) book(ctx context.Context, customer string, amount int) (booking, error) {
	lock, _ := a.locks.LoadOrStore(customer, &sync.Mutex{})
	lock.(*sync.Mutex).Lock()
	defer lock.(*sync.Mutex).Unlock()

	o := node.OwnershipOf(ctx)
	balance, err := add(ctx, o.Shard().Guarded(o), "balances/"+customer, amount)
	if err != nil && !errors.Is(err, node.ErrUnknown) {
		err = fmt.Errorf("%w: %w", errNotBooked, err)
	}
	return booking{balance, a.process, o.Token()}, err
}

// A booking is the answer to a request.
type booking struct {
	Balance int
	By      string
	Token   node.Token
}

// add is a plain read-modify-write that does not need to consider concurrent writers.
func add(ctx context.Context, s *node.Shard, key string, amount int) (balance int, err error) {
	record, err := s.Get(ctx, key)
	if err == nil {
		balance, err = strconv.Atoi(string(record.Value))
	}
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return 0, err
	}
	balance += amount
	_, err = s.Put(ctx, key, []byte(strconv.Itoa(balance)), nil)
	return balance, err
}

// script is the demo: a rolling restart under load, and then a crash.
func script(c *demo.Cluster, clients int) {
	all := []string{"app-1", "app-2", "app-3"}
	anyCustomer := func() string { return fmt.Sprintf("/customers/%d?amount=1", rand.IntN(20)) }
	c.Start(all...)
	c.Load(clients, anyCustomer, func() {
		for _, name := range all {
			c.Stop(name)
			c.Start(name)
			c.Request(name, "POST", "/customers/42?amount=10", "", http.StatusOK)
		}
	})
	c.Load(clients, anyCustomer, func() {
		c.Kill("app-2")
		c.Start("app-2")
	})
	c.Request("app-2", "POST", "/customers/42?amount=10", "", http.StatusOK)
}
