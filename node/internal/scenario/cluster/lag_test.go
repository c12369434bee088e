//go:build integration

package cluster_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// A firewall breaks TCP connections and lets UDP pass.
type firewall struct {
	mu      sync.Mutex // guards the fields below
	blocked func(p transport.Proto, from, to string) bool
	conns   []dialed
}

type dialed struct {
	net.Conn
	proto    transport.Proto
	from, to string
}

type firewalled struct {
	transport.Transport
	wall *firewall
}

func (f *firewall) install(_ int, e *env.Env) {
	wrapTransport(e, func(inner transport.Transport, _ string) transport.Transport { return firewalled{inner, f} })
}

// block replaces the rule. Nil blocks nothing.
func (f *firewall) block(rule func(p transport.Proto, from, to string) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.blocked = rule
	for _, c := range f.conns {
		if rule != nil && rule(c.proto, c.from, c.to) {
			_ = c.Close()
		}
	}
}

// isolate blocks all connections from and to an address.
func (f *firewall) isolate(addr string) {
	f.block(func(_ transport.Proto, from, to string) bool { return from == addr || to == addr })
}

func (t firewalled) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	c, err := t.Transport.Dial(ctx, p, addr)
	if err != nil {
		return nil, err
	}
	t.wall.mu.Lock()
	defer t.wall.mu.Unlock()
	if t.wall.blocked != nil && t.wall.blocked(p, t.Addr(), addr) {
		_ = c.Close()
		return nil, syscall.EHOSTUNREACH
	}
	t.wall.conns = append(t.wall.conns, dialed{c, p, t.Addr(), addr})
	return c, nil
}

func mustHealth(t *testing.T, n *node.Node) node.Health {
	t.Helper()
	h, err := n.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func mentions(texts []string, part string) bool {
	return slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(s, part) })
}

// wantLagging checks that Health names the node, and no other, as lagging.
func wantLagging(t *testing.T, n *node.Node, name string, tolerance int) {
	t.Helper()
	h := mustHealth(t, n)
	if h.Verdict != node.VerdictDegraded || h.FailureTolerance != tolerance || !mentions(h.Problems, "node "+name+" does not follow the log") {
		t.Errorf("got %s, tolerance %d and %q; want degraded, %d and the lag of %s", h.Verdict, h.FailureTolerance, h.Problems, tolerance, name)
	}
	for _, m := range h.Members {
		if m.Name != name && m.Lagging > 0 {
			t.Errorf("got %d lagging replicas on the healthy %s", m.Lagging, m.Name)
		}
	}
}

// A node that keeps gossiping does not count while TCP fails in either direction, even if nothing is
// written.
func TestHealth_LostTCP(t *testing.T) {
	for _, x := range []struct {
		name              string
		nodes             int
		inbound, outbound bool
	}{{"BothWays", 3, true, true}, {"Inbound", 3, true, false}, {"OutboundAmongFive", 5, false, true}} {
		t.Run(x.name, func(t *testing.T) {
			var wall firewall
			harness.Run(t, x.nodes, &nodetest.Options{Shards: 2, Replicas: x.nodes, Env: wall.install}, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				victim := c.Addr(2)
				wall.block(func(_ transport.Proto, from, to string) bool {
					return x.inbound && to == victim || x.outbound && from == victim
				})
				for _, wait := range []time.Duration{5 * time.Second, 25 * time.Second} {
					time.Sleep(wait)
					wantLagging(t, c.Node(0), "node-2", x.nodes/2-1)
				}
				harness.WantStatus(t, "the lagging node", c.Node(2), "/readyz", http.StatusServiceUnavailable)
				harness.WantStatus(t, "its peer", c.Node(0), "/readyz", http.StatusOK)
				if err := c.Node(0).CheckStartup(harness.Within(t, time.Second)); err == nil {
					t.Error("its peer passes the startup probe")
				}
				wall.block(nil)
				if h := awaitVerdict(t, c, c.Node(0), node.VerdictHealthy); h.FailureTolerance != x.nodes/2 {
					t.Errorf("after the repair: got tolerance %d, want %d", h.FailureTolerance, x.nodes/2)
				}
				c.Await("/readyz after the repair", func() bool { return harness.Probe(c.Node(2), "/readyz").Code == http.StatusOK })
			})
		})
	}
}

// The replicas of a node that lags are rebuilt elsewhere after ReplaceAfter, and no sooner.
func TestPlanner_ReplacesLaggingReplicas(t *testing.T) {
	var wall firewall
	o := &nodetest.Options{Shards: 3, Env: wall.install, Config: harness.ReplaceAfter(40 * time.Second)}
	harness.Run(t, 4, o, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		victim, before := c.Addr(2), harness.ReplicaSets(c.Node(0))
		wall.isolate(victim)
		defer wall.block(nil)
		time.Sleep(35 * time.Second)
		if got := harness.ReplicaSets(c.Node(0)); got != before {
			t.Errorf("before ReplaceAfter: got %s, want %s", got, before)
		}
		time.Sleep(25 * time.Second)
		if h := mustHealth(t, c.Node(0)); h.Verdict != node.VerdictHealthy || h.FailureTolerance != 1 {
			t.Errorf("got %s, tolerance %d and %q; want healthy and 1", h.Verdict, h.FailureTolerance, h.Problems)
		}
	})
}

// If the nodes with older copies of their disks form a quorum, the node with the newest copy has committed
// entries that its leader lacks. Its replica never counts, however far the leader's log has grown.
func TestHealth_DisksFromDifferentTimes(t *testing.T) {
	for _, writesBefore := range []int{0, 60} {
		t.Run(fmt.Sprint(writesBefore, "WritesBeforeItStarts"), func(t *testing.T) {
			hasLostHistory := false // describes the node that starts next
			o := &nodetest.Options{Env: func(i int, e *env.Env) {
				if hasLostHistory {
					harness.HideHashes(i, e)
				}
			}}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				write := func(i, count int, value string) {
					for k := range count {
						harness.MustPut(t, c.Node(i).ShardAt(1), fmt.Sprint(k), value)
					}
				}
				c.AwaitSettled()
				first, second := c.Clone(0), c.Clone(1)
				write(0, 30, "lost")
				time.Sleep(time.Second)
				for i := range 3 {
					c.Kill(i)
				}
				time.Sleep(20 * time.Second)
				c.RestartAt(first, c.Addr(0))
				c.RestartAt(second, c.Addr(1))
				c.AwaitReady()
				write(first, writesBefore, "kept")
				hasLostHistory = true
				c.Restart(2)
				time.Sleep(10 * time.Second)
				wantLagging(t, c.Node(first), "node-2", 0)
				write(first, 60, "kept")
				time.Sleep(5 * time.Second)
				wantLagging(t, c.Node(first), "node-2", 0)
				harness.WantStatus(t, "the diverged node", c.Node(2), "/readyz", http.StatusServiceUnavailable)

				// The runbook's remedy.
				old := c.Node(2).ID()
				c.Kill(2)
				c.Wipe(2)
				hasLostHistory = false
				c.Restart(2)
				if err := c.Node(first).Remove(t.Context(), old); err != nil {
					t.Fatal(err)
				}
				awaitVerdict(t, c, c.Node(first), node.VerdictHealthy)
			})
		})
	}
}

// Hand-overs, steady writes and a distant follower are no lag.
func TestHealth_NoFalseLag(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		c.Delay(0, 2, 20*time.Millisecond, 0)
		c.Delay(1, 2, 20*time.Millisecond, 0)
		for i := range 400 {
			if i%200 == 0 {
				owner := c.AwaitOwner(1)
				harness.Inspect(c.Node(owner)).HandOver(1, c.Node((owner+1)%2).ID())
			}
			harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
			if h := mustHealth(t, c.Node(0)); h.FailureTolerance != 1 {
				t.Fatalf("write %d: got tolerance %d and %q, want 1", i, h.FailureTolerance, h.Problems)
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
}

// A node that answers its leader but stays behind the log is not ready, so a disruption budget does not
// count it. A short lag changes nothing.
func TestReadyz_LastingLag(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.PinOwner(1, 0)
		c.AwaitOwnedBy(1, 0)
		write := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
				harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
			}
		}
		harness.WantStatus(t, "before the fault", c.Node(2), "/readyz", http.StatusOK)
		c.Disk(2).Slow(4 * time.Second)
		write(7 * time.Second)
		harness.WantStatus(t, "after a short lag", c.Node(2), "/readyz", http.StatusOK)
		write(20 * time.Second)
		for range 10 {
			write(time.Second)
			harness.WantStatus(t, "the lagging node", c.Node(2), "/readyz", http.StatusServiceUnavailable)
			harness.WantStatus(t, "its peer", c.Node(1), "/readyz", http.StatusOK)
		}
		c.Disk(2).Heal()
		write(15 * time.Second)
		harness.WantStatus(t, "after the repair", c.Node(2), "/readyz", http.StatusOK)
	})
}
