package nodetest_test

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// three runs f with a ready cluster of three nodes.
func three(t *testing.T, o *nodetest.Options, f func(t *testing.T, c *nodetest.Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, o)
		c.AwaitReady()
		f(t, c)
	})
}

func put(t *testing.T, c *nodetest.Cluster, i int, key, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if _, err := c.Node(i).ShardAt(1).Put(ctx, key, []byte(value), nil); err != nil {
		t.Fatalf("put through node %d: %v", i, err)
	}
}

func get(t *testing.T, c *nodetest.Cluster, i int, key, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	r, err := c.Node(i).ShardAt(1).Get(ctx, key)
	if err != nil || string(r.Value) != want {
		t.Errorf("get through node %d: got %q, %v, want %q", i, r.Value, err, want)
	}
}

// Acknowledged writes survive repeated simultaneous power losses on all nodes.
func TestCluster_KillAll(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		for k := range 6 {
			put(t, c, k%3, "k", fmt.Sprint(k))
			for i := range 3 {
				c.Kill(i)
			}
			for i := range 3 {
				c.Restart(i)
			}
			c.AwaitReady()
			get(t, c, (k+1)%3, "k", fmt.Sprint(k))
		}
	})
}

// A killed node keeps unsynced writes only if its disk is configured to. Disk faults persist after
// the node is killed.
func TestDisk_LoseUnsynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		c.Disk(0).LoseUnsynced(false)
		put(t, c, 0, "k", "v")
		c.Kill(0)
		c.Restart(0)
		get(t, c, 0, "k", "v")
		c.Kill(0)
		c.Disk(0).Fail(errors.New("broken"))
		if err := c.TryRestart(0); err == nil {
			t.Error("start on a broken disk: got nil, want an error")
		}
		c.Disk(0).Heal()
		c.Restart(0)
		get(t, c, 0, "k", "v")
	})
}

// A node whose disk fails, fills up or hangs does not block the others, and no process crashes. The
// node comes back once its disk is healthy.
func TestDisk_Fail(t *testing.T) {
	for name, hurt := range map[string]func(*nodetest.Disk){
		"Broken": func(d *nodetest.Disk) { d.Fail(errors.New("broken")) },
		"Full":   func(d *nodetest.Disk) { d.Full(true) },
		"Hangs":  (*nodetest.Disk).Stall,
	} {
		t.Run(name, func(t *testing.T) {
			three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
				i := c.AwaitOwner(1)
				hurt(c.Disk(i))
				put(t, c, (i+1)%3, "k", "v")
				get(t, c, (i+2)%3, "k", "v")
				c.Kill(i)
				c.Disk(i).Heal()
				c.Restart(i)
				c.AwaitReady()
				get(t, c, i, "k", "v")
			})
		})
	}
}

// The cluster accepts a node that returns at another address, and one that returns as a new node
// with an empty disk.
func TestCluster_MoveAndWipe(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		put(t, c, 0, "k", "v")
		id := c.Node(0).ID()
		c.Kill(0)
		c.RestartAt(0, "127.0.9.9:7500")
		c.AwaitReady()
		get(t, c, 0, "k", "v")
		if c.Node(0).ID() != id || c.Node(0).Addr() != "127.0.9.9:7500" {
			t.Errorf("got node %s at %s, want %s at the new address", c.Node(0).ID(), c.Node(0).Addr(), id)
		}
		c.Kill(2)
		c.Wipe(2)
		c.Restart(2)
		get(t, c, 2, "k", "v")
		if c.Node(2).ID() == id {
			t.Error("a wiped node kept its id")
		}
	})
}

// A clone has the node's disk and therefore its identity, so it is rejected while the node runs.
func TestCluster_Clone(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		put(t, c, 0, "k", "v")
		c.Close(2)
		copied := c.Clone(2)
		c.MayFail(copied)
		c.Restart(2)
		err := c.TryRestart(copied)
		if err == nil {
			select {
			case <-c.Node(copied).Done():
			case <-time.After(time.Minute):
				t.Fatal("the clone runs on beside the node")
			}
			err = c.Node(copied).Err()
		}
		if !errors.Is(err, node.ErrDirLocked) {
			t.Errorf("got %v, want ErrDirLocked", err)
		}
		put(t, c, 2, "k", "w")
	})
}

// Host names in Join resolve as the test configures them.
func TestCluster_Host(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Host("app.internal", "127.0.0.1", "127.0.0.2")
		i := c.Add(func(c *node.Config) {
			c.NoReplicas = true
			c.Join = []string{"app.internal:7400"}
		})
		put(t, c, i, "k", "v")
	})
}

// Partitions (silent or not), delays and packet loss block a quorum for no longer than an election.
// A minority makes no progress.
func TestCluster_Network(t *testing.T) {
	three(t, &nodetest.Options{Seed: 7}, func(t *testing.T, c *nodetest.Cluster) {
		for name, part := range map[string]func(i int){
			"partition": func(i int) { c.Partition([]int{i}) },
			"isolate":   c.Isolate,
			"reject":    func(i int) { c.Reject(i, (i+1)%3); c.Reject(i, (i+2)%3) },
			"one way":   func(i int) { c.PartitionOneWay(i, (i+1)%3); c.PartitionOneWay(i, (i+2)%3) },
		} {
			i := c.AwaitOwner(1)
			part(i)
			put(t, c, (i+1)%3, "k", name)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := c.Node(i).ShardAt(1).Put(ctx, "k", []byte("minority"), nil)
			cancel()
			if !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown) {
				t.Errorf("%s: put of a minority: got %v, want ErrNoQuorum or ErrUnknown", name, err)
			}
			c.Heal()
			c.AwaitReady()
			// The partitioned node's session is about to expire, so let it renew before the next
			// fault.
			time.Sleep(2 * time.Second)
		}
		for i := range 3 {
			c.Loss(i, (i+1)%3, 0.2)
			c.Delay(i, (i+1)%3, 20*time.Millisecond, 20*time.Millisecond)
		}
		put(t, c, 0, "k", "slow")
		c.Heal()
		get(t, c, 1, "k", "slow")
	})
}

// A node that is killed while it is paused can be started again.
func TestCluster_KillPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitReady()
		c.Pause(1)
		time.Sleep(time.Second)
		c.Kill(1)
		c.Restart(1)
		c.AwaitReady()
	})
}

// Replicas without a quorum are not required to converge.
func TestCluster_EndsWithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 5, &nodetest.Options{Replicas: 5})
		c.AwaitReady()
		c.Isolate(4)
		if _, err := c.Node(0).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			c.Kill(i)
		}
	})
}

// A service may stop its own node, as production services do. The node then counts as down: the
// cluster does not wait for it, and it can be started again.
func TestCluster_ServiceEndsItsNode(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := (c.AwaitOwner(1) + 1) % 3
		other := (i + 1) % 3
		if err := c.Node(i).Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := len(c.Nodes()); n != 2 {
			t.Errorf("%d nodes run, want 2", n)
		}
		c.AwaitReady()
		put(t, c, other, "k", "v")
		c.Restart(i)
		c.AwaitReady()
		get(t, c, i, "k", "v")
		if err := c.Node(i).Close(); err != nil {
			t.Fatal(err)
		}
		put(t, c, other, "k", "w") // the stopped node's replica never gets this write
	})
}

// Once a cluster has settled its shards stay where they are.
func TestCluster_AwaitSettled(t *testing.T) {
	for range 3 { // the preferred node is random
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.New(t, 3, nil)
			c.AwaitSettled()
			owner := c.AwaitOwner(1)
			time.Sleep(20 * time.Second)
			if i := c.Owner(1); i != owner {
				t.Errorf("the shard is at node %d, and was at %d", i, owner)
			}
		})
	}
}

// A pause that is hidden from a machine's clocks produces two owners. That is the purpose of such a
// test, so the Cluster does not report it.
func TestCluster_Freeze_Owner(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		o, _ := c.Node(i).ShardAt(1).Owned()
		c.Freeze(i)
		c.Pause(i)
		c.Await("another owner", func() bool {
			for k, n := range c.Nodes() {
				if _, owns := n.ShardAt(1).Owned(); owns && k != i {
					return true
				}
			}
			return false
		})
		if err := o.Check(); err != nil {
			t.Errorf("the pause was not hidden: %v", err)
		}
		time.Sleep(time.Second)
		c.Resume(i)
		c.Thaw(i)
	})
}

// A failed node no longer counts as running.
func TestCluster_AwaitReady_BesideAFailedNode(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Disk(0).Fail(syscall.EIO)
		<-c.Node(0).Done()
		c.AwaitReady()
		if got := len(c.Nodes()); got != 2 {
			t.Errorf("%d nodes run, want 2", got)
		}
	})
}
