package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
)

const (
	clientCount = 4
	clientPause = 25 * time.Millisecond
	tenants     = 10_000

	// serverTimeout is the ReadTimeout of the workers, which also limits their idle connections.
	serverTimeout = 8 * time.Second
)

// clients send requests for random keys through random workers, as a load balancer would. They
// never repeat a request.
type clients struct {
	http    http.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	rotation []*target
	sent     int
	failures []error
	slowest  time.Duration
}

type target struct {
	addr    string
	pending sync.WaitGroup
}

func startClients(ctx context.Context, workers []*process) *clients {
	// A request fails if the server closes its idle connection at that moment, so the client closes
	// idle connections first.
	transport := &http.Transport{MaxIdleConnsPerHost: clientCount, IdleConnTimeout: serverTimeout / 2}
	c := &clients{http: http.Client{Transport: transport, Timeout: 30 * time.Second}}
	for _, p := range workers {
		c.add(p.HTTP)
	}
	ctx, c.stop = context.WithCancel(ctx)
	for range clientCount {
		c.running.Go(func() { // Stops at finish, or with ctx.
			for harness.Sleep(ctx, clientPause) == nil {
				c.send()
			}
		})
	}
	return c
}

func (c *clients) add(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rotation = append(c.rotation, &target{addr: addr})
}

// remove takes an address out of rotation and waits for its requests.
func (c *clients) remove(addr string) {
	c.mu.Lock()
	i := slices.IndexFunc(c.rotation, func(t *target) bool { return t.addr == addr })
	t := c.rotation[i]
	c.rotation = slices.Delete(c.rotation, i, i+1)
	c.mu.Unlock()
	t.pending.Wait()
}

func (c *clients) send() {
	c.mu.Lock()
	t := c.rotation[rand.IntN(len(c.rotation))]
	t.pending.Add(1)
	c.mu.Unlock()
	defer t.pending.Done()

	began := time.Now()
	res, err := c.http.Post(fmt.Sprintf("http://%s/tenant-%d", t.addr, rand.IntN(tenants)), "", http.NoBody)
	if err == nil {
		text, _ := io.ReadAll(res.Body)
		if res.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", res.Status, text)
		}
		res.Body.Close()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent, c.slowest = c.sent+1, max(c.slowest, time.Since(began))
	if err != nil {
		c.failures = append(c.failures, err)
	}
}

// finish stops the clients and describes what they saw. It may be called again.
func (c *clients) finish() (ok bool, summary string) {
	c.stop()
	c.running.Wait()
	c.http.CloseIdleConnections()
	summary = fmt.Sprintf("%d of %d requests failed, the slowest took %v", len(c.failures), c.sent, c.slowest.Round(time.Millisecond))
	if len(c.failures) > 0 {
		summary += fmt.Sprintf(" (first: %q)", c.failures[0])
	}
	return len(c.failures) == 0 && c.sent > 0, summary
}
