//go:build unix

// Partition is an HTTP service that keeps an account for each customer. Any process accepts any
// request, and calls the one process that owns the customer.
//
//	go run ./examples/partition
//
// That command runs a demo. With the flags of package app, such as --dev, the program is one process of
// the service.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/call"
)

var errNotBooked = errors.New("nothing was booked")

// book adds an amount to the balance of the customer that is its key.
var book = call.Method[int, booking]{Name: "book", Errors: []error{errNotBooked, node.ErrTooLarge}}

func main() {
	runDemo() // Delete this line and demo.go in a service of your own.
	app.Main(setup)
}

func setup(ctx context.Context, a *app.App) error {
	owned := &accounts{process: a.Node.Name()}
	if _, err := book.Handle(a.Node, owned.book); err != nil {
		return err
	}
	a.Mux.HandleFunc("POST /customers/{customer}", func(w http.ResponseWriter, r *http.Request) { postAmount(a.Node, w, r) })
	return a.Node.Ready(ctx)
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
	balance, err := add(ctx, o.Shard(), "balances/"+customer, amount)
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
