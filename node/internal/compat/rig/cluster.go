package rig

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// patience bounds every wait for a condition.
const patience = 90 * time.Second

// A Config holds fields of node.Config by name, with values that encoding/json can encode. They
// override the rig's defaults. A field that the binary does not have fails the start.
type Config map[string]any

// A Cluster is a set of worker processes, each with a directory that outlives its restarts. Do is
// safe for concurrent use; the other methods belong to the test's goroutine.
type Cluster struct {
	t     *testing.T
	dir   string
	addrs []string
	procs []atomic.Pointer[process]
}

// New bootstraps a cluster of n nodes and waits until it is ready. The logs of the nodes are shown
// if the test fails.
func New(t *testing.T, n int, binary string, config Config) *Cluster {
	t.Helper()
	c := Stopped(t, n)
	for i := range n {
		c.Start(i, binary, config)
	}
	c.AwaitReady()
	return c
}

// Stopped returns a cluster of n nodes that have never run.
func Stopped(t *testing.T, n int) *Cluster {
	c := &Cluster{t: t, dir: t.TempDir(), addrs: make([]string, n), procs: make([]atomic.Pointer[process], n)}
	t.Cleanup(func() {
		for i := range n {
			c.Kill(i)
			log, _ := os.ReadFile(c.Dir(i) + ".log")
			if t.Failed() {
				t.Logf("log of node %d:\n%s", i, log[max(0, len(log)-4096):])
			}
		}
	})
	return c
}

// Len is the number of nodes, running or not.
func (c *Cluster) Len() int { return len(c.procs) }

// Dir is the data directory of node i.
func (c *Cluster) Dir(i int) string { return filepath.Join(c.dir, fmt.Sprint("node-", i)) }

// Addr is the address of node i. It changes at each start.
func (c *Cluster) Addr(i int) string { return c.addrs[i] }

// Start starts node i, which must be down. It does not wait until the node is ready.
func (c *Cluster) Start(i int, binary string, config Config) {
	c.t.Helper()
	if err := c.TryStart(i, binary, config); err != nil {
		c.t.Fatalf("start node %d: %v", i, err)
	}
}

// TryStart is like Start, but returns the error. The process of a node that fails to open runs until Kill.
func (c *Cluster) TryStart(i int, binary string, config Config) error {
	c.addrs[i] = ""
	all := Config{
		"Name": fmt.Sprint("node-", i), "Dir": c.Dir(i), "Bind": "127.0.0.1:0",
		"Join":      slices.DeleteFunc(slices.Clone(c.addrs), func(addr string) bool { return addr == "" }),
		"Bootstrap": c.Len(), "Shards": 6,
		"SessionTTL": time.Minute, // held locks must survive a slow machine
	}
	maps.Copy(all, config)
	p, err := startProcess(binary, c.Dir(i)+".log")
	if err != nil {
		return err
	}
	c.procs[i].Store(p)
	r := c.Do(i, protocol.Request{Op: "open", Config: marshal(c.t, all)})
	if r.Kind != "" {
		return errors.New(r.Err)
	}
	c.addrs[i] = r.Value
	return nil
}

// Stop shuts node i down gracefully and ends its process.
func (c *Cluster) Stop(i int) {
	c.t.Helper()
	c.Must(i, protocol.Request{Op: "shutdown"})
	c.Kill(i)
}

// Kill kills the process of node i, if it runs, and waits until it has exited.
func (c *Cluster) Kill(i int) {
	if p := c.procs[i].Swap(nil); p != nil {
		p.kill()
	}
}

// Signal sends a signal to the process of node i, which must be running.
func (c *Cluster) Signal(i int, signal os.Signal) {
	c.t.Helper()
	if err := c.procs[i].Load().child.Signal(signal); err != nil {
		c.t.Fatalf("signal node %d: %v", i, err)
	}
}

// Do sends a request to node i and returns the reply.
func (c *Cluster) Do(i int, q protocol.Request) protocol.Reply {
	p := c.procs[i].Load()
	if p == nil {
		return protocol.Reply{Kind: protocol.Unavailable, Err: "the node is down"}
	}
	return p.do(q)
}

// Must is Do for a request that has to succeed.
func (c *Cluster) Must(i int, q protocol.Request) protocol.Reply {
	c.t.Helper()
	r := c.Do(i, q)
	if r.Kind != "" {
		c.t.Fatalf("node %d: %s %s: %s", i, q.Op, q.Key, r.Err)
	}
	return r
}

// Status decodes the JSON form of node i's Status into v.
func (c *Cluster) Status(i int, v any) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.Must(i, protocol.Request{Op: "status"}).Value), v); err != nil {
		c.t.Fatalf("status of node %d: %v", i, err)
	}
}

// AwaitReady waits until all nodes are ready. They must all be running.
func (c *Cluster) AwaitReady() {
	c.t.Helper()
	for i := range c.Len() {
		c.Must(i, protocol.Request{Op: "ready"})
	}
}

// Await waits until ok returns true. It gives up early if the test has already failed.
func (c *Cluster) Await(what string, ok func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) || c.t.Failed() {
			c.t.Fatalf("gave up waiting until %s", what)
		}
	}
}
