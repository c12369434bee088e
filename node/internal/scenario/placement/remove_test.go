//go:build integration

package placement_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node that is removed while running gives up its replicas and stops. Its holds are lost and
// released, its calls report why, Close works, and the process survives. If restarted, it stops
// again.
//
// See https://github.com/k3s-io/k3s/pull/2399.
func TestRemove_RunningNode(t *testing.T) {
	harness.Run(t, 4, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		n, other := c.Node(i), c.Node((i+1)%4)
		c.MayFail(i)
		l := harness.MustLock(t, n.ShardAt(1), "l")
		if err := other.Remove(t.Context(), "nobody"); !errors.Is(err, node.ErrNotFound) {
			t.Errorf("remove an unknown node: got %v, want ErrNotFound", err)
		}
		if err := other.Remove(t.Context(), n.ID()); err != nil {
			t.Fatal(err)
		}
		wantRemoved(t, n)
		if !harness.IsDone(l) || l.Check() == nil {
			t.Errorf("the lock of the removed node is held: %v", l.Check())
		}
		if _, err := n.ShardAt(1).Get(t.Context(), "k"); !errors.Is(err, node.ErrRemoved) {
			t.Errorf("get: got %v, want ErrRemoved", err)
		}
		if err := n.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
		if next := harness.MustLock(t, other.ShardAt(1), "l"); next.Token() <= l.Token() {
			t.Errorf("the next holder's token is %d after %d", next.Token(), l.Token())
		}
		for _, s := range other.Status().Shards {
			for _, id := range s.Replicas {
				if id == n.ID() {
					t.Errorf("shard %d has a replica on the removed node", s.Shard)
				}
			}
		}
		c.Close(i)
		c.Restart(i)
		wantRemoved(t, c.Node(i))
	})
}

// When two of three nodes are removed at once, they stop after the third has all the data. The
// third continues alone.
func TestRemove_TwoOfThree(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		for _, i := range []int{0, 1} {
			c.MayFail(i)
			if err := c.Node(2).Remove(t.Context(), c.Node(i).ID()); err != nil {
				t.Fatal(err)
			}
		}
		wantRemoved(t, c.Node(0))
		wantRemoved(t, c.Node(1))
		if r, err := c.Node(2).ShardAt(1).Get(harness.Within(t, 10*time.Second), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("get at the last node: %q, %v", r.Value, err)
		}
		harness.MustPut(t, c.Node(2).ShardAt(1), "k", "w")
	})
}

// A removed node keeps running while its shards need it for a quorum.
func TestRemove_KeepsMajority(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.Kill(1)
		n := c.Node(0)
		c.MayFail(0)
		if err := c.Node(2).Remove(harness.Within(t, 10*time.Second), n.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := n.Err(); err != nil {
			t.Errorf("the removed node has ended while only one other runs: %v", err)
		}
		harness.MustPut(t, c.Node(2).ShardAt(1), "k", "v")
		c.Restart(1)
		wantRemoved(t, n)
		harness.MustPut(t, c.Node(2).ShardAt(1), "k", "w")
	})
}

// A removed node cannot finish leaving a cluster that has no quorum, and reports that.
func TestRemove_WithoutMajority(t *testing.T) {
	log := &harness.Log{}
	o := &nodetest.Options{Config: func(i int, c *node.Config) {
		if i == 0 {
			c.Logger = log.Logger(hclog.Error)
		}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		c.Kill(1)
		if err := c.Node(2).Remove(harness.Within(t, 10*time.Second), n.ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second) // until it has heard of it
		c.Kill(2)
		time.Sleep(time.Minute)
		if err := n.Err(); err != nil {
			t.Errorf("the removed node has ended without the others: %v", err)
		}
		log.Want(t, "cannot end yet")
	})
}

// wantRemoved waits until the node has stopped because it was removed.
func wantRemoved(t *testing.T, n *node.Node) {
	t.Helper()
	select {
	case <-n.Done():
	case <-time.After(2 * time.Minute):
		t.Fatalf("%s goes on after its removal", n.Addr())
	}
	if err := n.Err(); !errors.Is(err, node.ErrRemoved) || n.Status().State != node.StateRemoved {
		t.Errorf("ended with %v in state %v, want ErrRemoved", err, n.Status().State)
	}
}
