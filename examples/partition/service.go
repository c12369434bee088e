//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
)

// A service is the part to copy. It keeps an account for each customer. Any process accepts any
// request, and the owner of the customer's shard handles it.
type service struct {
	name  string
	node  *node.Node
	http  *http.Server
	turns sync.Map // a *sync.Mutex for each customer
}

// A booking is the result of a request: the customer's new balance, the process that handled the
// request, its token, and the start and end times.
type booking struct {
	Balance      int
	By           string
	Token        node.Token
	Began, Ended int64 // Unix nanoseconds
}

// openService opens the node and advertises this process's HTTP address to the other nodes.
func openService(ctx context.Context, conf node.Config, l net.Listener) (*service, error) {
	conf.Tags = map[string]string{"http": l.Addr().String()}
	n, err := node.Open(ctx, conf)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", conf.Name, err)
	}
	s := &service{name: conf.Name, node: n}
	customer := func(r *http.Request) string { return r.PathValue("customer") }
	mux := http.NewServeMux()
	mux.Handle("POST /customers/{customer}", n.Forward(customer, nil, http.HandlerFunc(s.book)))
	s.http = &http.Server{Handler: mux, ReadTimeout: 5 * time.Second} // below DrainTimeout, so a stalled client cannot delay a handover
	return s, nil
}

// book adds an amount to the customer's balance. No other process handles this customer now, so an
// in-memory mutex is enough. If this process is paused for so long that another takes over, the
// guard rejects its write when it wakes up.
func (s *service) book(w http.ResponseWriter, r *http.Request) {
	customer := r.PathValue("customer")
	amount, err := strconv.Atoi(r.FormValue("amount"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	turn, _ := s.turns.LoadOrStore(customer, &sync.Mutex{})
	turn.(*sync.Mutex).Lock()
	defer turn.(*sync.Mutex).Unlock()

	o := node.OwnershipOf(r.Context())
	b := booking{By: s.name, Token: o.Token(), Began: time.Now().UnixNano()}
	b.Balance, err = add(r.Context(), o.Shard().Guarded(o), "balances/"+customer, amount)
	b.Ended = time.Now().UnixNano()
	switch {
	case errors.Is(err, node.ErrUnknown):
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case err != nil: // nothing was done
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		_ = json.NewEncoder(w).Encode(b) // a failure means that the client is gone
	}
}

// add is a plain read-modify-write that does not need to consider concurrent writers.
func add(ctx context.Context, s *node.Shard, key string, amount int) (balance int, err error) {
	r, err := s.Get(ctx, key)
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return 0, err
	}
	if err == nil {
		if balance, err = strconv.Atoi(string(r.Value)); err != nil {
			return 0, err
		}
	}
	balance += amount
	_, err = s.Put(ctx, key, []byte(strconv.Itoa(balance)), nil)
	return balance, err
}

// leave hands this process's customers over. The process keeps serving, and forwards any further
// requests to the other processes.
func (s *service) leave(ctx context.Context) error { return s.node.Shutdown(ctx) }

// close stops the service. Call it once the process no longer receives requests.
func (s *service) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return errors.Join(s.http.Shutdown(ctx), s.node.Close())
}
