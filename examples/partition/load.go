//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

const (
	customers = 20
	pause     = 20 * time.Millisecond // between two requests of a client
)

// A load is a set of clients and their load balancer. Each request is for a random customer and
// goes to a random process in rotation.
type load struct {
	http     http.Client
	audit    *audit
	clients  sync.WaitGroup
	mu       sync.Mutex // guards the fields below
	rotation []*target
}

// target is a process's HTTP endpoint.
type target struct {
	addr    string
	pending sync.WaitGroup // requests in flight
}

func newLoad(a *audit) *load {
	return &load{audit: a, http: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}, Timeout: 25 * time.Second}}
}

// start starts n clients, which send requests until stop is closed. Ending ctx cancels the
// requests.
func (l *load) start(ctx context.Context, stop <-chan struct{}, n int) {
	for range n {
		l.clients.Go(func() { // stops once stop is closed and its request has ended
			t := time.NewTicker(pause)
			defer t.Stop()
			for {
				select {
				case <-t.C:
					l.send(ctx)
				case <-stop:
					return
				}
			}
		})
	}
}

// add puts a process into rotation.
func (l *load) add(addr string) *target {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := &target{addr: addr}
	l.rotation = append(l.rotation, t)
	return t
}

// remove takes a process out of rotation.
func (l *load) remove(t *target) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var rest []*target
	for _, o := range l.rotation {
		if o != t {
			rest = append(rest, o)
		}
	}
	l.rotation = rest
}

func (l *load) pick() *target {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.rotation[rand.IntN(len(l.rotation))]
	t.pending.Add(1)
	return t
}

// send books an amount of 1 for a random customer through a random process.
func (l *load) send(ctx context.Context) {
	t := l.pick()
	defer t.pending.Done()
	customer := fmt.Sprintf("customer-%d", rand.IntN(customers))
	sent := time.Now()
	b, err := l.post(ctx, "http://"+t.addr+"/customers/"+customer+"?amount=1")
	l.audit.hear(customer, b, err, time.Since(sent))
}

// post sends a request once.
func (l *load) post(ctx context.Context, url string) (b booking, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, http.NoBody)
	if err != nil {
		return b, err
	}
	res, err := l.http.Do(r)
	if err != nil {
		return b, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 200))
		return b, fmt.Errorf("%s: %s", res.Status, bytes.TrimSpace(text))
	}
	return b, json.NewDecoder(res.Body).Decode(&b)
}
