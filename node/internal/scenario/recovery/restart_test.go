//go:build integration

package recovery_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// addVia adds a node whose only seeds are the given nodes.
func (c *outage) addVia(seeds ...int) int {
	var addrs []string
	for _, i := range seeds {
		addrs = append(addrs, c.Addr(i))
	}
	return c.Add(func(cfg *node.Config) { cfg.Join = addrs })
}

// bootOutdated starts nodes that have missed a recovery, and checks that they stay out of the old group.
func (c *outage) bootOutdated(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.Restart(i)
	}
	// A node reports its cluster once its replicas run. It must know of the recovery by then.
	hasStarted := func(i int) bool {
		status := c.Node(i).Status()
		if status.Cluster != "" && len(status.Recovered) == 0 {
			c.t.Fatalf("node %d runs a replica of the replaced group", i)
		}
		return status.Cluster != "" || status.Err != ""
	}
	starting := slices.Clone(nodes)
	for began := time.Now(); len(starting) > 0; time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Second {
			c.t.Fatalf("nodes %v are still starting, want them to run or to fail", starting)
		}
		starting = slices.DeleteFunc(starting, hasStarted)
	}
}

// A removed node at a new address gets no notice, and stops because a member refuses its request.
func TestRestart_RemovedNodeAtNewAddress(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		time.Sleep(2 * time.Second)
		c.kill(c.pair...)
		c.recover(nil)
		c.RestartAt(c.pair[0], "127.0.9.9:7946")
		time.Sleep(time.Second)
		n := c.Node(c.pair[0])
		if joined := n.Status().Cluster; joined != "" || !errors.Is(n.Err(), node.ErrRemoved) {
			t.Errorf("a removed node runs: got %v in cluster %q, want ErrRemoved before it joins", n.Err(), joined)
		}
		c.Kill(c.pair[0])
	})
}

// Members that never met the removed nodes stop them before any replica runs, also after the members'
// own restart.
func TestRestart_NewMembersTellRemovedNodes(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		time.Sleep(2 * time.Second) // The nodes store their peers' addresses.
		c.kill(c.pair...)
		c.recover(nil)
		added := []int{c.addVia(c.survivor), c.addVia(c.survivor)}
		harness.AwaitReplicated(c.Cluster)
		c.kill(c.survivor, added[0], added[1])
		c.Restart(added[0])
		c.Restart(added[1])
		time.Sleep(10*time.Second + 50*time.Millisecond) // The nodes boot between two notices.
		c.bootOutdated(c.pair...)
		for _, i := range c.pair {
			if err := c.Node(i).Err(); !errors.Is(err, node.ErrRemoved) {
				t.Errorf("node %d: got %v, want ErrRemoved", i, err)
			}
			c.Kill(i)
		}
		c.wantRecord("k")
	})
}

// Nodes that joined while the survivor was down are not removed, but learn of the recovery in time.
func TestRestart_UnknownNodesLeaveOldGroup(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.kill(c.survivor)
		unknown := []int{c.addVia(0, 1, 2), c.addVia(0, 1, 2)}
		for _, id := range harness.ReplicasOf(c.Cluster, c.pair[0], 1) {
			if n := c.Node(c.pair[0]); id != n.ID() {
				c.must(n.Remove(t.Context(), id))
			}
		}
		c.Await("the replicas to move", func() bool { return c.Node(c.pair[1]).Err() != nil })
		c.Kill(c.pair[1])
		harness.AwaitReplicated(c.Cluster)
		c.kill(c.pair[0], unknown[0], unknown[1])
		c.Restart(c.survivor)
		c.recover(nil)
		for _, i := range unknown { // The two nodes hear from each other first.
			c.Delay(i, c.survivor, 10*time.Millisecond, 0)
		}
		c.bootOutdated(unknown...)
		c.wantRecord("k")
	})
}

// A restart waits only while a silent node may have recovered without it, and then only briefly.
func TestRestart_WaitsBriefly(t *testing.T) {
	run(t, 5, &nodetest.Options{Replicas: 5}, func(t *testing.T, c *outage) {
		time.Sleep(2 * time.Second)
		restart := func(what string, limit time.Duration, nodes ...int) {
			c.kill(nodes...)
			began := time.Now()
			for _, i := range nodes {
				c.Restart(i)
			}
			starting := func(i int) bool { return c.Node(i).Status().Cluster == "" }
			for slices.ContainsFunc(nodes, starting) {
				if time.Since(began) > limit {
					t.Fatalf("%s: got no replicas after %v, want them to run", what, limit)
				}
				time.Sleep(time.Millisecond)
			}
			t.Logf("%s: %v", what, time.Since(began))
		}
		restart("one node", 20*time.Millisecond, 0)
		restart("all nodes", 150*time.Millisecond, 0, 1, 2, 3, 4)
		c.Isolate(4)
		restart("one node beside a silent node", 20*time.Millisecond, 0)
		restart("all nodes but a silent node", 510*time.Millisecond, 0, 1, 2, 3)
	})
}

// A removed node that runs alone hears from no leader, so its answer lets no second removed node start.
func TestRestart_LoneNodeVouchesForNothing(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		time.Sleep(2 * time.Second)
		c.kill(c.pair...)
		c.recover(nil)
		c.Drop(c.pair[0], c.survivor)
		c.Drop(c.survivor, c.pair[0])
		c.Restart(c.pair[0])
		time.Sleep(3 * time.Second)
		c.Delay(c.pair[1], c.survivor, 20*time.Millisecond, 0) // The removed nodes hear from each other first.
		c.bootOutdated(c.pair[1])
		c.kill(c.pair...)
	})
}

// A dial that has just failed does not hide that a node answers again.
func TestRecover_ProbesWithNewConnection(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.Reject(c.survivor, c.pair[1])
		c.kill(c.pair[0])
		plan := c.plan(nil)
		c.Heal()
		if err := c.node().Recover(t.Context(), plan.Confirmation, nil); !errors.Is(err, node.ErrConflict) {
			t.Errorf("got %v, want a refusal because a node answers", err)
		}
	})
}
