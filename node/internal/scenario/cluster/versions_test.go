//go:build integration

package cluster_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// upgradeWait replaces the 72 hours before format 7.
const upgradeWait = 5 * time.Second

// use performs one operation of each kind in shard 1 through node i.
func use(t *testing.T, c *nodetest.Cluster, i int) {
	t.Helper()
	s := c.Node(i).ShardAt(1)
	rev := harness.MustPut(t, s, "k", "a")
	if _, err := s.CompareAndSwap(t.Context(), "k", rev, []byte("b"), nil); err != nil {
		t.Errorf("node %d: compare and swap: %v", i, err)
	}
	if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != "b" {
		t.Errorf("node %d: get: got %q, %v, want b", i, r.Value, err)
	}
	l := harness.MustLock(t, s, "l")
	if _, err := s.Guarded(l).Put(t.Context(), "g", nil, nil); err != nil {
		t.Errorf("node %d: guarded put: %v", i, err)
	}
	if err := l.Unlock(t.Context()); err != nil {
		t.Errorf("node %d: unlock: %v", i, err)
	}
	if _, err := s.Delete(t.Context(), "k"); err != nil {
		t.Errorf("node %d: delete: %v", i, err)
	}
}

// A cluster of old and new binaries works with any node as the owner, and no replica halts. Until
// all nodes are upgraded, it writes nothing that the old binary cannot read.
//
// See https://github.com/hashicorp/consul/issues/2889.
func TestUpgrade_MixedBinariesWork(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 7, 6}}, func(t *testing.T, c *nodetest.Cluster) {
		for owner := range 3 {
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { // stops with ctx; while it runs the shard comes to this node
				_ = c.Node(owner).Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error {
					<-ctx.Done()
					return nil
				})
			})
			c.AwaitOwnedBy(1, owner)
			for i := range 3 {
				use(t, c, i)
			}
			cancel()
			wg.Wait()
		}
		// An old binary still opens every directory.
		for i := range 3 {
			c.Close(i)
			c.Binary(i, 6)
			c.Restart(i)
			c.AwaitReady()
		}
	})
}

// The owner rejects an operation from a newer binary that it does not know. In the log, the
// operation would stop every node that read it.
//
// See https://github.com/hashicorp/consul/issues/2889.
func TestUpgrade_UnknownOperationIsRefused(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		for _, i := range []int{(owner + 1) % 3, owner} {
			harness.WantErr(t, "put with a field of a later version", harness.Inspect(c.Node(i)).PutUnknownField(harness.Within(t, 10*time.Second), 1), node.ErrInvalid)
		}
		time.Sleep(5 * time.Second)
		for i, n := range c.Nodes() {
			if err := n.Err(); err != nil {
				t.Fatalf("node %d has failed: %v", i, err)
			}
		}
		use(t, c, owner)
	})
}

// Once all nodes are upgraded, the cluster raises its format version and continues. An old binary
// then refuses to open a directory used since the raise and says why. The new binary still opens
// it.
//
// See https://github.com/etcd-io/etcd/issues/13514.
func TestUpgrade_OldBinaryIsRefused(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 6, 6}}, func(t *testing.T, c *nodetest.Cluster) {
		use(t, c, 0)
		for i := range 3 {
			c.Shutdown(i)
			c.Binary(i, 7)
			c.Restart(i)
			c.AwaitReady()
			use(t, c, i)
		}
		time.Sleep(30 * time.Second) // until the cluster is raised
		for i := range 3 {
			use(t, c, i)
			c.Shutdown(i)
			c.Binary(i, 6)
			err := c.TryRestart(i)
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "newer binary") {
				t.Fatalf("start of an old binary in node %d's directory: got %v, want ErrInvalid that asks for the newer binary", i, err)
			}
			c.Binary(i, 7)
			c.Restart(i)
			c.AwaitReady()
			use(t, c, i)
		}
	})
}

// A dead, removed node does not block raising the format version, whatever binary it ran, even if
// no node can take over its replicas.
//
// See https://github.com/etcd-io/etcd/issues/13514.
func TestUpgrade_IgnoresRemovedNode(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 6, 6}, Config: harness.ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		dead := c.Node(2).ID()
		c.Kill(2)
		if err := c.Node(0).Remove(harness.Within(t, 30*time.Second), dead); err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			c.Close(i)
			c.Binary(i, 7)
			c.Restart(i)
			c.AwaitReady()
		}
		time.Sleep(30 * time.Second) // until the cluster is raised
		c.Close(0)
		c.Binary(0, 6)
		harness.WantErr(t, "start of an old binary", c.TryRestart(0), node.ErrInvalid)
	})
}

// Nodes with an old binary drain to new nodes that are slow to catch up. While an old replica still
// votes, it receives no entry that only the new binary understands.
//
// See https://github.com/etcd-io/etcd/issues/13514.
func TestUpgrade_OldNodesAreDrained(t *testing.T) {
	patient := func(_ int, c *node.Config) { c.ElectionTimeout = 2 * time.Second } // ten round trips
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 6, 6, 7, 7, 7}, Config: patient}, func(t *testing.T, c *nodetest.Cluster) {
		for range 3 {
			i := c.Add(nil)
			for old := range 3 {
				c.Delay(i, old, 100*time.Millisecond, 0)
			}
		}
		c.AwaitReady()
		for old := range 3 {
			err := c.Node(old).Drain(harness.Within(t, 5*time.Minute))
			err = errors.Join(err, c.Node(old).Err())
			if err != nil {
				t.Fatalf("node %d: %v", old, err)
			}
			c.Shutdown(old)
		}
	})
}

// A node with an old binary that joins an upgraded cluster gets no replicas, because it could not
// open them. It works as a client, and gets replicas once it is upgraded.
//
// See https://github.com/etcd-io/etcd/issues/13514.
func TestUpgrade_OldBinaryJoins(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 6, 6, 6}, Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 3 {
			c.Shutdown(i)
			c.Binary(i, 7)
			c.Restart(i)
			c.AwaitReady()
		}
		time.Sleep(30 * time.Second) // until the cluster is raised
		i := c.Add(nil)
		time.Sleep(time.Minute)
		if err := c.Node(i).Err(); err != nil {
			t.Fatalf("the new node has failed: %v", err)
		}
		id := c.Node(i).ID()
		if harness.HasReplicas(c, 0, id) {
			t.Error("a node has replicas that it cannot open")
		}
		harness.WantStatus(t, "a binary that is too old", c.Node(i), "/readyz", http.StatusServiceUnavailable) // or a rollout of it would leave no node that has replicas
		harness.WantDrainError(t, c, 0, 20*time.Second, "start another")
		use(t, c, i)
		c.Shutdown(i)
		c.Binary(i, 7)
		c.Restart(i)
		c.Await("replicas for the new binary", func() bool { return harness.HasReplicas(c, 0, id) })
		harness.WantStatus(t, "the new binary", c.Node(i), "/readyz", http.StatusOK)
	})
}

// A node stays ready while the others are upgraded, although it can no longer be given replicas.
//
// See https://github.com/etcd-io/etcd/issues/13514.
func TestUpgrade_OldNodeStaysReady(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 6, 6, 6}}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(nil)
		if err := c.Node(i).Drain(harness.Within(t, 2*time.Minute)); err != nil {
			t.Fatal(err)
		}
		harness.WantStatus(t, "before", c.Node(i), "/readyz", http.StatusOK)
		for k := range 3 {
			c.Shutdown(k)
			c.Binary(k, 7)
			c.Restart(k)
			c.AwaitReady()
		}
		time.Sleep(30 * time.Second)
		harness.WantStatus(t, "after all others were upgraded", c.Node(i), "/readyz", http.StatusOK)
	})
}

// An old binary whose directory missed the version raise stops with an error when it receives the
// newer log. Its process and the other nodes survive, and it catches up with the new binary.
//
// See https://github.com/hashicorp/consul/issues/633.
func TestUpgrade_OldBinaryStopsAtNewLog(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{UpgradeWait: upgradeWait, Formats: []uint32{6, 6, 6}}, func(t *testing.T, c *nodetest.Cluster) {
		use(t, c, 0)
		for i := range 3 {
			c.Shutdown(i)
			c.Binary(i, 7)
			c.Restart(i)
			c.AwaitReady()
		}
		c.Disk(2).Stall() // The node still agrees to the raise, but cannot store it.
		c.Await("the raise", harness.Throttle(func() bool { return c.Node(0).Status().FormatInUse == 7 }))
		c.Kill(2)
		c.Disk(2).Resume()
		c.Binary(2, 6)
		c.MayFail(2)
		if err := c.TryRestart(2); err == nil {
			n := c.Node(2)
			select {
			case <-n.Done():
			case <-time.After(time.Minute):
				t.Error("an old binary runs on at a newer log")
			}
			if err := n.Err(); err == nil || !strings.Contains(err.Error(), "version") {
				t.Errorf("error of the node that stopped: got %v, want one that names the version", err)
			}
			c.Close(2)
		} else {
			harness.WantErr(t, "start of an old binary", err, node.ErrInvalid)
		}
		use(t, c, 0)
		c.Binary(2, 7)
		c.Restart(2)
		c.AwaitReady()
		use(t, c, 2)
	})
}
