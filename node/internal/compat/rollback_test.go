//go:build integration

package compat_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	upgradeWait = 5 * time.Second // replaces the 72 hours
	// raiseTime is ample virtual time for the wait, and for the owners to raise the format.
	raiseTime = 3 * upgradeWait
)

// A held cluster stays at its format through an upgrade and can be rolled back. Lifting the last
// hold raises the format and ends the window.
func TestMaxFormat_HoldsUntilLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holds := []uint32{6, 6, 6}
		c := nodetest.New(t, 3, &nodetest.Options{
			Formats: []uint32{6, 6, 6}, UpgradeWait: upgradeWait,
			Config: func(i int, c *node.Config) { c.MaxFormat = holds[i] },
		})
		expect := func(step string, format uint32) {
			t.Helper()
			time.Sleep(raiseTime)
			for i, n := range c.Nodes() {
				if _, err := n.ShardAt(1).Put(t.Context(), step, nil, nil); err != nil {
					t.Fatalf("%s: node %d: %v", step, i, err)
				}
				if s := n.Status(); s.FormatInUse != format || s.MaxFormat != holds[i] || s.Format != 6 {
					t.Fatalf("%s: node %d: got format %d, hold %d, bootstrap format %d, want %d, %d, 6",
						step, i, s.FormatInUse, s.MaxFormat, s.Format, format, holds[i])
				}
			}
		}
		c.AwaitReady()
		restart(c, 7, 0, 1, 2)
		expect("upgraded", 6)
		if got := c.Node(0).Status().BinaryFormat; got != 7 {
			t.Errorf("BinaryFormat: got %d, want 7", got)
		}
		restart(c, 6, 0, 1, 2)
		expect("rolled back", 6)

		clear(holds[:2])
		restart(c, 7, 2, 1, 0)
		expect("one node holds", 6)
		holds[2] = 0
		restart(c, 7, 2)
		expect("lifted", 7)

		c.Shutdown(0)
		c.Binary(0, 6)
		if err := c.TryRestart(0); !errors.Is(err, node.ErrInvalid) {
			t.Fatalf("old binary after the raise: got %v, want ErrInvalid", err)
		}
		c.Binary(0, 7)
		holds[0] = 6
		c.Restart(0)
		c.AwaitReady()
		expect("held too late", 7)
	})
}

// New binaries that hold the format bootstrap a cluster, and create directories, that an old binary
// can take over.
func TestMaxFormat_AppliesToBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{
			Formats: []uint32{7, 7, 7}, UpgradeWait: upgradeWait,
			Config: func(_ int, c *node.Config) { c.MaxFormat = 6 },
		})
		c.AwaitReady()
		if _, err := c.Node(0).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(raiseTime)
		restart(c, 6, 0, 1, 2)
		if r, err := c.Node(0).ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("after the rollback: got %q, %v, want v", r.Value, err)
		}
	})
}

// A new node that holds a format which the cluster has left is not ready, and names the setting.
func TestMaxFormat_BelowTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Formats: []uint32{7, 7}})
		c.AwaitReady()
		i := c.Add(func(c *node.Config) { c.MaxFormat = 6 })
		time.Sleep(raiseTime)
		w := serve(c.Node(i).Handler(), http.MethodGet, "/readyz")
		if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "MaxFormat") {
			t.Errorf("/readyz: got %d %q, want 503 that names MaxFormat", w.Code, w.Body)
		}
	})
}

// restart restarts the nodes one at a time with a binary that supports the format.
func restart(c *nodetest.Cluster, format uint32, nodes ...int) {
	for _, i := range nodes {
		c.Shutdown(i)
		c.Binary(i, format)
		c.Restart(i)
		c.AwaitReady()
	}
}
