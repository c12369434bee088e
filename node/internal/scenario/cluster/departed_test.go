//go:build integration

package cluster_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// A dialCounter counts the dials of node 0 by address, in all protocols.
type dialCounter struct {
	mu     sync.Mutex // guards counts
	counts map[string]int
}

type dialCountingTransport struct {
	transport.Transport
	counter *dialCounter
}

func (t dialCountingTransport) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	t.counter.mu.Lock()
	t.counter.counts[addr]++
	t.counter.mu.Unlock()
	return t.Transport.Dial(ctx, p, addr)
}

func (d *dialCounter) install(i int, e *env.Env) {
	if i != 0 {
		return
	}
	wrapTransport(e, func(inner transport.Transport, _ string) transport.Transport {
		return dialCountingTransport{inner, d}
	})
}

// wantAtMost checks the number of dials of each address during the next period.
func (d *dialCounter) wantAtMost(t *testing.T, most int, period time.Duration, addrs map[string]string) {
	t.Helper()
	d.mu.Lock()
	clear(d.counts)
	d.mu.Unlock()
	time.Sleep(period)
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, addr := range addrs {
		if got := d.counts[addr]; got > most {
			t.Errorf("%s: got %d dials in %v, want at most %d", name, got, period, most)
		}
	}
}

// The dials of departed nodes back off and end, also after a restart. A client whose address has expired
// during a partition rejoins, although its seed is stale.
func TestAddresses_Departed(t *testing.T) {
	dials := &dialCounter{counts: map[string]int{}}
	config := func(_ int, c *node.Config) { c.Join = []string{"127.0.0.1:7400"} }
	harness.Run(t, 1, &nodetest.Options{Replicas: 3, Env: dials.install, Config: config}, func(t *testing.T, c *nodetest.Cluster) {
		diskless := func(c *node.Config) { c.NoReplicas, c.Dir = true, "" }
		stopped, crashed, withDisk := c.Add(diskless), c.Add(diskless), harness.AddClient(c)
		pod := c.Add(func(c *node.Config) { c.Ephemeral = true })
		c.AwaitReady()
		partitioned := c.Add(func(config *node.Config) {
			diskless(config)
			config.Join = []string{c.Addr(pod)}
		})
		time.Sleep(settled)
		addrs := map[string]string{"stopped": c.Addr(stopped), "crashed": c.Addr(crashed), "with a disk": c.Addr(withDisk), "pod": c.Addr(pod)}
		c.Shutdown(stopped)
		for _, i := range []int{crashed, withDisk, pod} {
			c.Kill(i)
		}
		c.Isolate(partitioned)
		time.Sleep(2 * time.Minute)
		dials.wantAtMost(t, 2, 3*time.Minute, addrs)
		if harness.Scale(0, 1) == 0 {
			return // The expiry takes half an hour, which only the nightly run waits for.
		}
		dials.wantAtMost(t, 3, 26*time.Minute, addrs)
		dials.wantAtMost(t, 0, 4*time.Minute, addrs)
		c.Shutdown(0)
		c.Restart(0)
		dials.wantAtMost(t, 0, time.Minute, addrs)

		c.Heal()
		time.Sleep(15 * time.Second)
		if got := len(harness.Alive(c.Node(0))); got != 2 {
			t.Errorf("after the partition, %d nodes are alive, want 2", got)
		}
	})
}
