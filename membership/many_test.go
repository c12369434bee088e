//go:build integration

package membership

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// In a stable cluster, a node's gossip cost barely grows with the number of nodes. The probe rate
// is constant, and full state exchanges become rarer as the cluster grows. All nodes know each
// other soon after joining.
func TestGossip_CostOfManyNodes(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		const quiet = 30 * time.Second
		n := nightly(30, 300)
		var sent atomic.Int64
		var sites []*testNode
		for i := 1; i <= n; i++ {
			r := record(i, fmt.Sprintf("10.0.%d.%d:7400", i/200, i%200+1))
			r.Zone = "zone-" + fmt.Sprint(i%3)
			sites = append(sites, w.start(r, []string{"10.0.0.2:7400", "10.0.0.3:7400"}, func(c *Config) {
				c.Transport = metered{c.Transport, &sent}
			}))
			if i%50 == 0 {
				time.Sleep(time.Second)
			}
		}
		know := 0 // the number of nodes that know all nodes
		took := w.until(time.Minute, "all see each other", func() bool {
			for ; know < n; know++ {
				alive := 0
				for _, m := range sites[know].Members() {
					if m.State == Alive {
						alive++
					}
				}
				if alive != n {
					return false
				}
			}
			return true
		})
		time.Sleep(quiet / 2)
		before := sent.Load()
		time.Sleep(quiet)
		rate := float64(sent.Load()-before) / quiet.Seconds() / float64(n)
		t.Logf("%d nodes: all see each other %v after the last came; then each sends %.0f bytes/s", n, took, rate)
		if rate > 12<<10 {
			t.Errorf("each of %d nodes sends %.0f bytes/s, want at most 12 KiB", n, rate)
		}
	})
}

// metered counts a node's traffic: the datagrams it sends, and the bytes in both directions on the
// connections it dialled.
type metered struct {
	transport.Transport
	sent *atomic.Int64
}

func (m metered) WriteTo(b []byte, addr string) error {
	m.sent.Add(int64(len(b)))
	return m.Transport.WriteTo(b, addr)
}

func (m metered) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	c, err := m.Transport.Dial(ctx, p, addr)
	if err != nil {
		return nil, err
	}
	return meteredConn{c, m.sent}, nil
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.sent.Add(int64(n))
	return n, err
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.sent.Add(int64(n))
	return n, err
}
