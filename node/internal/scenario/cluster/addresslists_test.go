//go:build integration

package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// Address lists work as they come from flags, environment variables and configuration files.
func TestJoin_AsTyped(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		a, other := c.Addr(0), "[::1]:7400"
		for _, join := range [][]string{
			{" " + a}, {a + "\r\n"}, {"", a, " "}, {other + ", " + a + ","}, {other + " " + a}, {other + ";" + a},
			{`"` + a + `"`}, {"\ufeff" + a}, {fmt.Sprintf(`[%q, %q]`, other, a)}, {fmt.Sprint([]string{other, a})},
		} {
			i := c.Add(func(c *node.Config) { c.Join, c.NoReplicas, c.Bind = join, true, " "+c.Bind+"\n" })
			if err := c.Node(i).Ready(harness.Within(t, 20*time.Second)); err != nil {
				t.Errorf("Join %q: %v", join, err)
			}
			c.Shutdown(i)
		}
	})
}

// An address that cannot be meant as it is written gets an error that says what to change.
func TestJoin_Malformed(t *testing.T) {
	for addr, want := range map[string]string{
		"http://127.0.0.1:7400":      "without a scheme",
		"127.0.0.1:7400,localhost":   `"localhost": use host:port: there is no default port`,
		"::1:7400":                   "brackets",
		"[::1]":                      "host:port",
		"[fe80::1%oarlocktest]:7400": "loopback",
	} {
		c := harness.RealConfig(t.TempDir())
		c.Name, c.Join = "", []string{"", addr} // Without a name the node never starts.
		_, err := node.Open(t.Context(), c)
		wantText(t, addr, fmt.Sprint(err), "Config.Join[1]", want)
	}
}

// The log, Ready and Status name each seed that fails and its error, until the seed works.
func TestJoin_FailingSeeds(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		var log harness.Log
		n := c.Node(c.Add(func(c *node.Config) {
			c.Join, c.Logger = []string{"seeds.test:7400", "127.0.0.99:7400"}, log.Logger(hclog.Warn)
		}))
		want := []string{"seeds.test:7400", "no such host", "127.0.0.99:7400", "connection refused"}
		err := n.Ready(harness.Within(t, time.Minute))
		harness.WantErr(t, "Ready", err, node.ErrNoQuorum)
		wantText(t, "Ready", fmt.Sprint(err), want...)
		wantText(t, "SeedErrors", fmt.Sprint(n.Status().SeedErrors), want...)
		wantText(t, "/status", harness.Probe(n, "/status").Body.String(), want...)
		wantText(t, "/readyz", harness.Probe(n, "/readyz").Body.String(), want...)
		for _, part := range want {
			log.Want(t, part)
		}
		if got := log.Count("cannot reach an entry of Config.Join"); got != 2 {
			t.Errorf("got %d warnings in a minute, want one for each seed", got)
		}
		c.Host("seeds.test", "127.0.0.1")
		c.AwaitReady()
		if s := n.Status(); len(s.Problems) > 0 || len(s.SeedErrors) != 1 || s.SeedErrors[0].Addr != "127.0.0.99:7400" {
			t.Errorf("after joining: got %q and %v, want only the seed that still refuses", s.Problems, s.SeedErrors)
		}
	})
}

// misadvertised is a transport whose peers are told another address than the one it listens on.
type misadvertised struct {
	transport.Transport
	addr string
}

func (m misadvertised) Addr() string { return m.addr }

// misadvertise makes a node tell its peers Config.Advertise, which the simulated network ignores.
func misadvertise(_ int, e *env.Env) {
	wrapTransport(e, func(inner transport.Transport, advertise string) transport.Transport {
		return misadvertised{inner, cmp.Or(advertise, inner.Addr())}
	})
}

// When no cluster forms because of an address, the nodes name the likely cause.
func TestBootstrap_NamesTheCause(t *testing.T) {
	const wrong = "127.0.0.77:7400"
	for name, x := range map[string]struct {
		change func(i int, c *node.Config)
		want   map[int]string // by node
	}{
		"NoJoin":   {func(_ int, c *node.Config) { c.Join = nil }, map[int]string{0: "Config.Join is empty"}},
		"OnlySelf": {func(_ int, c *node.Config) { c.Join = []string{c.Bind} }, map[int]string{0: "only to this node's own address"}},
		"WrongAdvertise": {func(i int, c *node.Config) {
			if i == 2 {
				c.Advertise = wrong
			}
		}, map[int]string{0: wrong, 2: "Config.Advertise is probably wrong"}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.InBubble(t, func(t *testing.T) {
				var logs [3]harness.Log
				fixed := false
				c := nodetest.New(t, 3, &nodetest.Options{Config: func(i int, c *node.Config) {
					c.Logger = logs[i].Logger(hclog.Warn)
					if !fixed {
						x.change(i, c)
					}
				}, Env: misadvertise})
				if name == "WrongAdvertise" { // Node 2 could otherwise complete the plan by its own calls.
					c.PartitionOneWay(2, 1)
				}
				time.Sleep(time.Minute)
				for i, want := range x.want {
					logs[i].Want(t, want)
					// A node with a wrong address comes and goes in gossip, and the reason follows one attempt later.
					c.Await("Ready to name "+want, func() bool {
						err := c.Node(i).Ready(harness.Within(t, time.Second))
						return c.Node(i).Status().Cluster != "" || strings.Contains(fmt.Sprint(err), want)
					})
				}
				fixed = true
				c.Heal()
				c.Close(2)
				c.Restart(2)
				c.AwaitReady()
			})
		})
	}
}

// Each node names the address of a peer that blocks the bootstrap while it is alive in gossip,
// whichever node is the proposer.
func TestBootstrap_NamesUnreachablePeer(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		const unreachable = "127.0.0.77:7400"
		var wall firewall
		wall.block(func(p transport.Proto, _, to string) bool { return p == transport.RPC && to == unreachable })
		var logs [3]harness.Log
		c := nodetest.New(t, 3, &nodetest.Options{Config: func(i int, c *node.Config) {
			c.Logger = logs[i].Logger(hclog.Warn)
			if i == 2 {
				c.Bind = unreachable
			}
		}, Env: wall.install})
		time.Sleep(time.Minute)
		for i := range 2 {
			logs[i].Want(t, unreachable)
			wantText(t, "Ready", fmt.Sprint(c.Node(i).Ready(harness.Within(t, time.Second))), unreachable)
		}
		for i := range 3 {
			c.Close(i)
		}
	})
}

// A node on loopback without Insecure never joins another machine by name, whether the name
// resolves at Open or only later. The addresses here exist only in the simulated network.
func TestJoin_NameOfAnotherMachine(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		const remote = "192.0.2.1"
		c := nodetest.New(t, 1, &nodetest.Options{Config: func(i int, c *node.Config) {
			if i == 0 {
				c.Bind, c.Insecure, c.Join = net.JoinHostPort(remote, "7400"), true, nil
			}
		}})
		c.AwaitReady()
		i := c.Add(func(c *node.Config) { c.Join = []string{"far.test:7400"} })
		c.Host("far.test", remote)
		err := c.Node(i).Ready(harness.Within(t, 20*time.Second))
		if !errors.Is(err, context.DeadlineExceeded) || len(c.Node(0).Status().Members) != 1 {
			t.Errorf("got %v and members %v, want no contact", err, c.Node(0).Status().Members)
		}
		wantText(t, "Ready", fmt.Sprint(err), "far.test:7400", remote, "only join loopback")
		c.Close(i)
		if err := c.TryRestart(i); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "far.test:7400") {
			t.Errorf("Open: got %v, want ErrInvalid that names the entry", err)
		}
	})
}
