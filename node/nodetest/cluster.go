package nodetest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/transport/memnet"
)

const (
	port      = "7400"
	patience  = time.Minute      // timeout of Open and Shutdown, in virtual time
	gossipEnd = 15 * time.Second // how long memberlist's goroutines outlive its shutdown
)

// A Cluster is a set of nodes in one synctest bubble. Its methods are safe for concurrent use.
// Methods that can fail call t.Fatal, so call those from the test's own goroutine.
type Cluster struct {
	t      testing.TB
	bubble string        // the bubble in which the cluster runs
	o      Options       // without Secret
	secret func() []byte // a function, so that printing the Cluster does not show the secret
	net    *memnet.Network
	checks *checker
	pins   sync.Map // from a shard (uint64) to the UUID of its pinned owner

	mu       sync.Mutex // guards the fields below
	members  []*member
	hosts    map[string][]string
	faults   []pairFault     // network faults, in the order of their injection
	isolated map[string]bool // addresses that the test isolated
	dying    map[string]bool // addresses of nodes that were killed and are not closed yet
	done     bool            // the test is over: nothing is logged any more
}

// New starts n nodes, which bootstrap a cluster. It must be called inside a testing/synctest
// bubble. It returns before the cluster is ready; see AwaitReady. When the test ends, all faults
// are healed, the invariants are checked again and the nodes are closed.
func New(t testing.TB, n int, o *Options) *Cluster {
	t.Helper()
	d := o.withDefaults(n)
	if d.NoReplicas < 0 || d.NoReplicas > 0 && d.NoReplicas >= n {
		t.Fatalf("nodetest.Options.NoReplicas = %d: give 0 to %d for a cluster of %d nodes", d.NoReplicas, n-1, n)
	}
	if d.UpgradeWait < 0 {
		t.Fatalf("nodetest.Options.UpgradeWait = %v: give a positive duration, or zero for 72 hours", d.UpgradeWait)
	}
	for i, format := range d.Formats {
		requireFormat(t, fmt.Sprintf("nodetest.Options.Formats[%d]", i), format)
	}
	c := &Cluster{t: t, bubble: bubble(), o: d, hosts: map[string][]string{}, isolated: map[string]bool{}, dying: map[string]bool{}}
	c.o.Secret, c.secret = nil, func() []byte { return d.Secret }
	c.net = memnet.New(memnet.Options{Seed: d.Seed, Delay: d.Delay, Jitter: d.Jitter})
	synctest.Wait() // panics with a clear message outside a bubble
	c.checks = newChecker(c)
	running.enter(c.bubble)
	t.Cleanup(c.finish)
	for i := range n {
		c.members = append(c.members, newMember(c, i))
	}
	for _, m := range c.members {
		m.config.Join = c.seeds()
		if m.i >= n-d.NoReplicas {
			m.config.NoReplicas = true
			continue
		}
		m.config.Bootstrap = d.Bootstrap
		m.config.Shards = d.Shards
		m.config.Replicas = d.Replicas
	}
	for _, m := range c.members {
		if err := m.start(); err != nil {
			t.Fatalf("start node %d: %v", m.i, err)
		}
	}
	c.checks.start()
	return c
}

// seeds returns the initial addresses of the first nodes.
func (c *Cluster) seeds() []string {
	var s []string
	for i := range c.members {
		s = append(s, addrOf(i))
	}
	return s
}

func addrOf(i int) string {
	return net.JoinHostPort(fmt.Sprintf("127.0.%d.%d", (i+1)/200, (i+1)%200), port)
}

// Add starts another node, which joins the cluster, and returns its index. If change is not nil, it
// can modify the node's config first.
func (c *Cluster) Add(change func(*node.Config)) int {
	c.t.Helper()
	m := c.grow()
	if change != nil {
		change(m.config)
	}
	if err := m.start(); err != nil {
		c.t.Fatalf("start node %d: %v", m.i, err)
	}
	return m.i
}

// grow adds a member without starting it.
func (c *Cluster) grow() *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := newMember(c, len(c.members))
	m.config.Join = c.seeds()
	c.members = append(c.members, m)
	return m
}

// SkipTo lets virtual time pass until t, at almost no cost in real time. It closes all nodes, sleeps,
// and restarts the nodes that were running. It then calls start, unless that is nil, with each new
// node. start should start the service under test and return, as the cluster is not ready yet.
//
// The service sees an outage of all nodes that ends at t. It loses its locks, its sessions and all
// that a node keeps in memory. Goroutines of the service that still use timers make the sleep slow.
//
// SkipTo fails the test if t has passed, or if a node is paused or has a stalled disk.
func (c *Cluster) SkipTo(t time.Time, start func(*node.Node)) {
	c.t.Helper()
	if now := time.Now(); t.Before(now) {
		c.t.Fatalf("skip to %v: the virtual time is already %v", t, now.In(t.Location()))
	}
	var running []*member
	for _, m := range c.all() {
		if m.holds() && m.disk.hangs() {
			c.t.Fatalf("skip to %v: node %d cannot close, because it is paused or its disk is stalled", t, m.i)
		}
		if m.up() != nil {
			running = append(running, m)
		}
	}
	c.checks.checkHealth() // A failure of a node cannot be seen once the node is closed.
	c.closeAll()
	time.Sleep(time.Until(t))
	for _, m := range running {
		c.Restart(m.i)
	}
	if start != nil {
		for _, m := range running {
			start(m.running())
		}
	}
}

// Node returns node i, or nil while it is down. A node that the service under test has closed is
// still returned until it is restarted.
func (c *Cluster) Node(i int) *node.Node { return c.member(i).running() }

// Nodes returns the running nodes. It omits nodes that have failed or were removed.
func (c *Cluster) Nodes() []*node.Node {
	var ns []*node.Node
	for _, m := range c.all() {
		if n := m.up(); n != nil {
			ns = append(ns, n)
		}
	}
	return ns
}

// Len returns the number of nodes, including those that are down.
func (c *Cluster) Len() int { return len(c.all()) }

// Addr returns the address of node i.
func (c *Cluster) Addr(i int) string { return c.member(i).address() }

// Host makes a host name in Config.Join resolve to addrs, which have no ports. With no addrs, the
// name does not exist.
func (c *Cluster) Host(name string, addrs ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[name] = addrs
}

func (c *Cluster) lookup(_ context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.hosts[host]; len(a) > 0 {
		return a, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func (c *Cluster) member(i int) *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[i]
}

func (c *Cluster) all() []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[:len(c.members):len(c.members)]
}

// finish runs when the test ends.
func (c *Cluster) finish() {
	c.healAll()
	c.checks.finish()
	c.closeAll()
	time.Sleep(gossipEnd)
	c.checks.checkLeaks()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = true
}

// healAll removes every fault.
func (c *Cluster) healAll() {
	for _, m := range c.all() {
		m.disk.Heal()
		m.thaw()
		c.net.Resume(m.address())
	}
	c.Heal()
}

// closeAll closes all nodes at once and waits for those that were killed.
func (c *Cluster) closeAll() {
	var wg sync.WaitGroup
	for _, m := range c.all() {
		wg.Go(func() { // stops when the node is closed
			if err := m.close(); err != nil && !m.disk.failed() {
				c.t.Errorf("close node %d: %v", m.i, err)
			}
		})
	}
	wg.Wait()
}
