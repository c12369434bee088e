//go:build integration

package node

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport/memnet"
)

// Two clusters whose gossip meets stay two: every node names the foreign ones in its status and
// log, no write or read reaches the other cluster, and a request from there is refused as foreign.
//
// See https://github.com/grafana/mimir/issues/6187.
func TestForeign_ClustersStaySeparate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		var log logBuffer
		x, y := pair(t, net, &log)
		put := func(n *Node, key, value string) {
			if _, err := n.ShardAt(1).Put(t.Context(), key, []byte(value), nil); err != nil {
				t.Errorf("put at %s: %v", n.Addr(), err)
			}
		}
		put(x[0], "who", "x")
		put(y[0], "who", "y")
		// A node of x comes back with a seed of y: its address was once one of x's.
		m := newMachine(t, net)
		outsider := m.open(t, memAddr(6), func(c *Config) { c.Join, c.Logger = []string{memAddr(0)}, log.logger() })
		awaitReady(t, outsider)
		mustClose(t, outsider)
		outsider = m.open(t, memAddr(6), func(c *Config) { c.Join, c.Logger = []string{memAddr(3)}, log.logger() })
		time.Sleep(time.Minute)

		for _, side := range []struct{ ours, theirs []*Node }{{append(x, outsider), y}, {y, append(x, outsider)}} {
			for _, n := range side.ours {
				s := n.Status()
				if s.Cluster != side.ours[0].Status().Cluster {
					t.Errorf("%s: is of cluster %s now", n.Addr(), s.Cluster)
				}
				if len(s.Foreign) != len(side.theirs) {
					t.Errorf("%s: foreign: got %v, want %d nodes", n.Addr(), s.Foreign, len(side.theirs))
				}
				if !strings.Contains(strings.Join(s.Foreign, " "), side.theirs[0].Addr()) {
					t.Errorf("%s: foreign: got %v, want %s in it", n.Addr(), s.Foreign, side.theirs[0].Addr())
				}
			}
		}
		if !log.has(ErrForeignCluster.Error()) {
			t.Error("no foreign cluster was logged")
		}
		for want, nodes := range map[string][]*Node{"x": append(x, outsider), "y": y} {
			for _, n := range nodes {
				r, err := n.ShardAt(1).Get(t.Context(), "who")
				if err != nil || string(r.Value) != want {
					t.Errorf("get at %s: got %q, %v, want %q", n.Addr(), r.Value, err, want)
				}
			}
		}
		wantForeign(t, x[0], y[0])
	})
}

// Nodes that have heard of a cluster do not bootstrap another, even after its only node has failed,
// and they log why. A later node that has not heard of it does not bootstrap with them. After all
// nodes restart, they bootstrap.
//
// See https://github.com/hashicorp/raft/issues/122.
func TestBootstrap_HeardOfCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		stop := gossipOnly(t, net, memAddr(9))
		var log logBuffer
		machines := []*machine{newMachine(t, net), newMachine(t, net), newMachine(t, net)}
		var nodes []*Node
		open := func(i int) {
			nodes = append(nodes, machines[i].open(t, memAddr(i), func(c *Config) {
				c.Bootstrap, c.Logger, c.Join = 3, log.logger(), []string{memAddr(9), memAddr(0), memAddr(1)}
			}))
		}
		wantNone := func(when string) {
			t.Helper()
			for _, n := range nodes {
				if s := n.Status(); s.Cluster != "" {
					t.Errorf("%s: %s founded %q", when, n.Addr(), s.Cluster)
				}
			}
		}
		open(0)
		open(1)
		time.Sleep(30 * time.Second)
		if !log.has("found a cluster but cannot reach its nodes") {
			t.Error("the cluster that cannot be reached was not logged")
		}
		stop(false)
		time.Sleep(30 * time.Second)
		if !log.has("all nodes of a known cluster are down") {
			t.Error("the cluster that is gone was not logged")
		}
		for range 8 { // one of the processes is likely to be the one that would propose
			open(2)
			time.Sleep(10 * time.Second)
			wantNone("one does not know")
			mustClose(t, nodes[2])
			nodes = nodes[:2]
			machines[2] = newMachine(t, net)
			time.Sleep(10 * time.Second)
		}
		mustClose(t, nodes[0])
		mustClose(t, nodes[1])
		nodes = nil
		time.Sleep(20 * time.Second)
		for i := range machines {
			open(i)
		}
		awaitReady(t, nodes...)
	})
}

// Nodes bootstrap a new cluster one hour after the last node of a known cluster left, and not
// earlier.
func TestBootstrap_ForgetsCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		stop := gossipOnly(t, net, memAddr(9))
		var nodes []*Node
		open := func(i int) {
			nodes = append(nodes, newMachine(t, net).open(t, memAddr(i), func(c *Config) { c.Bootstrap, c.Join = 3, []string{memAddr(9), memAddr(0)} }))
		}
		open(0)
		open(1)
		time.Sleep(10 * time.Second)
		stop(true)
		time.Sleep(57 * time.Minute)
		open(2)
		time.Sleep(2 * time.Minute)
		for _, n := range nodes {
			if s := n.Status(); s.Cluster != "" {
				t.Errorf("%s founded %s while it was known", n.Addr(), s.Cluster)
			}
		}
		time.Sleep(2 * time.Minute)
		awaitReady(t, nodes...)
	})
}
