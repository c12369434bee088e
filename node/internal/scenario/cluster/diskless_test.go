//go:build integration

package cluster_test

import (
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func withoutDir(c *node.Config) { c.NoReplicas, c.Dir = true, "" }

// A node without a directory works without any file system.
func TestDiskless(t *testing.T) {
	o := &nodetest.Options{Env: func(i int, e *env.Env) {
		if i == 3 {
			e.FS = nil
		}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(withoutDir)
		c.AwaitReady()
		n := c.Node(i)
		harness.MustPut(t, n.ShardAt(1), "key", "value")
		harness.MustRun(t, n.ShardAt(1), "job", nil)
		harness.MustLock(t, n.ShardAt(1), "lock")
		for _, path := range []string{"/readyz", "/startupz", "/status"} {
			harness.WantStatus(t, "without a directory", n, path, http.StatusOK)
		}
		_, err := n.DiskUsage()
		harness.WantErr(t, "DiskUsage", err, nil)
		_, err = n.Backup(t.Context(), io.Discard, nil)
		harness.WantErr(t, "Backup", err, nil)
		harness.WantErr(t, "Drain", n.Drain(t.Context()), nil)
		c.Shutdown(i)
		c.Restart(i)
		c.AwaitReady()
		_, err = c.Node(i).ShardAt(1).TryLock(t.Context(), "lock", nil)
		harness.WantErr(t, "TryLock after the restart", err, nil)
		if c.Node(i).ID() == n.ID() {
			t.Error("got the same identity after a restart, want a new one")
		}
	})
}

// The member list drops the clients that are not expected back. One that was only partitioned returns.
func TestClients_AreForgotten(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		killed, isolated, left, crashed := c.Add(withoutDir), c.Add(withoutDir), harness.AddClient(c), harness.AddClient(c)
		want := func(after time.Duration, names ...string) {
			t.Helper()
			time.Sleep(after)
			var got []string
			for m := range c.Node(0).Members() {
				got = append(got, m.Name[len("node-"):])
			}
			slices.Sort(got)
			if !slices.Equal(got, names) {
				t.Errorf("got the members %v, want %v", got, names)
			}
		}
		c.Shutdown(left)
		c.Shutdown(2)
		want(7*time.Second, "0", "1", "2", "3", "4", "6")
		c.Kill(killed)
		c.Kill(crashed)
		c.Isolate(isolated)
		want(time.Minute, "0", "1", "2", "6")
		c.Heal()
		c.Await("the client is back", func() bool { return slices.Contains(harness.Alive(c.Node(0)), c.Node(isolated).ID()) })
	})
}
