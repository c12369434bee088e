//go:build integration

package compat_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// Three processes roll from the previous release to the working tree and back under forwarded writes.
// No request fails or runs twice.
func TestMixed_Forward(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	f := startForwarding(t, rig.New(t, 3, release, nil))
	f.roll(tree)
	f.roll(release)
}

// A forwardLoad sends writes through all nodes that serve, as a load balancer does.
type forwardLoad struct {
	t *testing.T
	c *rig.Cluster

	mu       sync.Mutex      // guards the maps
	addrs    map[int]string  // of the nodes that get requests
	answered map[[2]int]bool // by relay and owner, since the last restart
}

// startForwarding starts one client for each of several keys, until the test ends.
func startForwarding(t *testing.T, c *rig.Cluster) *forwardLoad {
	f := &forwardLoad{t: t, c: c, addrs: map[int]string{}, answered: map[[2]int]bool{}}
	for i := range c.Len() {
		f.admit(i)
	}
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for k := range 24 { // enough keys to reach every shard
		clients.Go(func() { f.write(fmt.Sprint("/counter/", k), k) }) // stops with the test
	}
	f.awaitAllRoutes()
	return f
}

// roll restarts the nodes one at a time. After each restart, every node must forward to every other.
func (f *forwardLoad) roll(binary string) {
	for i := range f.c.Len() {
		f.mu.Lock()
		delete(f.addrs, i)
		f.mu.Unlock()
		f.awaitAllRoutes() // The load balancer's delay: requests for node i have arrived by now.
		f.c.Stop(i)
		f.c.Start(i, binary, nil)
		f.admit(i)
		f.awaitAllRoutes()
	}
}

// admit starts the server of node i, and sends requests there once the node is ready.
func (f *forwardLoad) admit(i int) {
	addr := f.c.Must(i, protocol.Request{Op: "serve-http"}).Value
	f.c.Must(i, protocol.Request{Op: "ready"})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.addrs[i] = addr
}

// awaitAllRoutes waits until every node has answered a request through each node that gets requests.
func (f *forwardLoad) awaitAllRoutes() {
	f.mu.Lock()
	clear(f.answered)
	f.mu.Unlock()
	f.c.Await("every node has forwarded to every other", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for relay := range f.addrs {
			for owner := range f.c.Len() {
				if !f.answered[[2]int{relay, owner}] {
					return false
				}
			}
		}
		return true
	})
}

// write is the only client of a counter, so the sum in each response must be its number of requests.
func (f *forwardLoad) write(path string, relay int) {
	for requests := 1; f.t.Context().Err() == nil; requests++ {
		var addr string
		for addr == "" {
			relay = (relay + 1) % f.c.Len()
			f.mu.Lock()
			addr = f.addrs[relay]
			f.mu.Unlock()
		}
		body := strings.Repeat("x", requests%2)
		client, got, err := post("http://"+addr+path, body)
		var owner int
		_, _ = fmt.Sscanf(got, "node-%d", &owner) // A failure shows in the comparison.
		if want := fmt.Sprintln(fmt.Sprint("node-", owner), requests, client, body); got != want {
			f.t.Errorf("%s through node %d: got %q, %v, want %q", path, relay, got, err, want)
			return
		}
		f.mu.Lock()
		f.answered[[2]int{relay, owner}] = true
		f.mu.Unlock()
		time.Sleep(50 * time.Millisecond)
	}
}

// post returns the client's own address and the text of the response. It never repeats a request.
func post(url, body string) (client, text string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { client = info.Conn.LocalAddr().String() },
	})
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return "", "", err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return "", "", err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	return client, string(b), err
}
