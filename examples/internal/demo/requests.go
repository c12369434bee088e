//go:build unix

package demo

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// clientPause is the time between two requests of one client.
const clientPause = 20 * time.Millisecond

// Request sends an HTTP request to a process and prints the answer, which must have the status.
func (c *Cluster) Request(name, method, path, body string, status int) {
	c.do(name, func(p *process) error {
		c.Printf("%s", strings.TrimSpace(fmt.Sprintf("%s %s%s %s", method, name, path, body)))
		answer, err := send(c.ctx, method, p.http+path, body, status)
		if err == nil {
			c.Printf("  %d %s", status, answer)
		}
		return err
	})
}

// Load has clients send POST requests through the load balancer while during runs. No request may
// fail unless a fault was injected.
func (c *Cluster) Load(clients int, path func() string, during func()) {
	if c.err != nil {
		return
	}
	var sent, failed atomic.Int64
	var firstErr error
	var running sync.WaitGroup
	sending, stop := context.WithCancel(c.ctx)
	for range clients {
		running.Go(func() { // stops after stop, when its request has ended
			for ; sending.Err() == nil; time.Sleep(clientPause) {
				b := c.balancer.pick()
				_, err := send(c.ctx, http.MethodPost, b.addr+path(), "", http.StatusOK)
				b.pending.Done()
				sent.Add(1)
				if err != nil && failed.Add(1) == 1 {
					firstErr = err
				}
			}
		})
	}
	during()
	stop()
	running.Wait()
	c.Printf("%d requests, %d failed", sent.Load(), failed.Load())
	if c.err == nil && !c.faulty {
		c.err = firstErr
	}
}

func send(ctx context.Context, method, target, body string, status int) (answer string, err error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+target, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Close = true // An unused connection would delay the server's shutdown.
	response, err := http.DefaultClient.Do(request)
	if err != nil && ctx.Err() != nil {
		return "", context.Cause(ctx)
	} else if err != nil {
		return "", fmt.Errorf("%w: %w", errWrong, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	answer = strings.TrimSpace(string(text))
	if response.StatusCode != status {
		return "", fmt.Errorf("%w: %s %s: got %s (%s), want %d", errWrong, method, target, response.Status, answer, status)
	}
	return answer, err
}

// A balancer spreads requests over the processes that are ready. It is safe for concurrent use.
type balancer struct {
	mu       sync.Mutex // guards backends
	backends []*backend
}

type backend struct {
	addr    string
	pending sync.WaitGroup // requests in flight
}

func (b *balancer) add(addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.backends = append(b.backends, &backend{addr: addr})
}

// pick returns a backend and counts a pending request. At least one backend must exist.
func (b *balancer) pick() *backend {
	b.mu.Lock()
	defer b.mu.Unlock()
	picked := b.backends[rand.IntN(len(b.backends))]
	picked.pending.Add(1)
	return picked
}

// drain removes a backend that was added, and waits for its requests.
func (b *balancer) drain(addr string) {
	b.mu.Lock()
	i := slices.IndexFunc(b.backends, func(x *backend) bool { return x.addr == addr })
	removed := b.backends[i]
	b.backends = slices.Delete(b.backends, i, i+1)
	b.mu.Unlock()
	removed.pending.Wait()
}
