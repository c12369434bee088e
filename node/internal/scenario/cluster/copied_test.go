//go:build integration

package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// wantCopied waits until n has failed because its directory is a copy, and is closed.
func wantCopied(t *testing.T, c *nodetest.Cluster, n *node.Node) {
	t.Helper()
	c.Await("the process that was refused to stop", func() bool { return n.Err() != nil })
	harness.WantErr(t, "the stopped node's error", n.Err(), node.ErrDirLocked)
	if s := n.Status().State; s != node.StateFailed {
		t.Errorf("the stopped node is %v, want failed", s)
	}
	<-n.Done()
	_, err := n.ShardAt(1).Get(t.Context(), "k")
	harness.WantErr(t, "get at the stopped node", err, node.ErrClosed)
}

// wantServes checks that n is still serving.
func wantServes(t *testing.T, n *node.Node) {
	t.Helper()
	if err := n.Healthy(); err != nil {
		t.Errorf("the process that was to go on: %v", err)
		return
	}
	harness.MustPut(t, n.ShardAt(1), "k", "v")
}

// startCopy starts a node in a copied directory. If Open succeeds, it waits until the node has
// stopped.
func startCopy(t *testing.T, c *nodetest.Cluster, copied int) {
	t.Helper()
	if err := c.TryRestart(copied); err != nil {
		harness.WantErr(t, "open the copy", err, node.ErrDirLocked)
		return
	}
	wantCopied(t, c, c.Node(copied))
	c.Close(copied)
}

// When a directory and its copy both run, the process that the cluster knows continues. The copy
// stops and reports why, also after a restart. This holds with and without replicas, and whether
// the copy reaches the original or only other nodes.
func TestIdentity_CopiedDirectory(t *testing.T) {
	for name, starts := range map[string]int{"same start": 1, "older copy": 2} { // of the original, after the copy was made
		for i := range 4 {
			caller, apart := i%2 == 1, i/2 == 1
			t.Run(fmt.Sprintf("%s, only calls %v, apart %v", name, caller, apart), func(t *testing.T) {
				harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
					original := 0
					if caller {
						original = c.Add(func(c *node.Config) { c.NoReplicas = true })
						c.AwaitReady()
					}
					c.Close(original)
					copied := c.Clone(original)
					c.MayFail(copied)
					if apart {
						c.Drop(original, copied)
					}
					for range starts {
						c.Close(original)
						c.Restart(original)
					}
					c.AwaitReady()
					startCopy(t, c, copied)
					for range 3 {
						err := c.TryRestart(copied)
						harness.WantErr(t, "the copy's next start", err, node.ErrDirLocked)
						if !strings.Contains(fmt.Sprint(err), "COPIED") {
							t.Errorf("the copy's next start: %v, want the name of the file that forbids it", err)
						}
					}
					time.Sleep(time.Minute)
					wantServes(t, c.Node(original))
					wantServes(t, c.Node(1))
					c.Close(original)
					c.Restart(original)
					c.AwaitReady()
				})
			})
		}
	}
}

// With a single-node cluster and its copy, no third node can arbitrate. The younger process stops,
// whether it finds the original at its last address or meets it later.
func TestIdentity_CopyOfLoneNode(t *testing.T) {
	const elsewhere = "127.8.0.1:7400"
	for _, addr := range []string{"127.0.0.1:7400", elsewhere} {
		t.Run("original at "+addr, func(t *testing.T) {
			o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.Join = []string{elsewhere} }}
			harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
				c.Close(0)
				copied := c.Clone(0)
				c.MayFail(copied)
				c.RestartAt(0, addr)
				c.AwaitReady()
				startCopy(t, c, copied)
				wantServes(t, c.Node(0))
			})
		})
	}
}

// A directory moves to another machine while its first process is partitioned but alive. Starting
// it there, however often, ends none of that process's holds. Only a process started during this
// boot of this machine is known to be dead.
func TestIdentity_MovedDirectory(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		holder := harness.AddClient(c)
		l := harness.LockFor(t, c.Node(holder).ShardAt(1), "l", 10*time.Minute)
		c.Track("l", l)
		c.Isolate(holder)
		moved := c.Clone(holder)
		c.MayFail(holder)
		c.MayFail(moved)
		for range 3 {
			c.Restart(moved)
			time.Sleep(20 * time.Second)
			_, err := c.Node(harness.Others(c, holder)[0]).ShardAt(1).TryLock(t.Context(), "l", nil)
			harness.WantErr(t, "a lock of the process that is cut off", err, node.ErrHeld)
			if l.Check() != nil {
				t.Fatalf("it does not trust the lock: %v", l.Check())
			}
			c.Close(moved)
		}
	})
}
