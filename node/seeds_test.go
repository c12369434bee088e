package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport/memnet"
)

// A new node whose seeds lead to two clusters joins neither, though one of them answers sooner.
func TestBootstrap_SeedsOfTwoClusters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		alone := func(c *Config) { c.Bootstrap = 1 }
		awaitReady(t, newMachine(t, net).open(t, memAddr(0), alone), newMachine(t, net).open(t, memAddr(1), alone))
		net.Delay(memAddr(2), memAddr(0), 50*time.Millisecond, 0)
		n := newMachine(t, net).open(t, memAddr(2), func(c *Config) { c.Join = []string{memAddr(0), memAddr(1)} })
		time.Sleep(10 * time.Second)
		if s := n.Status(); s.Cluster != "" || len(s.Members) != 3 {
			t.Errorf("it belongs to cluster %q and knows %d nodes, want none and 3", s.Cluster, len(s.Members))
		}
	})
}

// When the gossip of two clusters has met, a new node joins the cluster of its seeds.
func TestBootstrap_BesideAnotherCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		alone := func(c *Config) { c.Bootstrap = 1 }
		joins := func(c *Config) { c.Join = []string{memAddr(0)} }
		x, m := newMachine(t, net).open(t, memAddr(0), alone), newMachine(t, net)
		y := m.open(t, memAddr(1), alone)
		awaitReady(t, x, y)
		mustClose(t, y)
		m.open(t, memAddr(1), joins) // it belongs to its own cluster, and looks for others at the wrong address
		time.Sleep(5 * time.Second)
		if len(x.Status().Foreign) == 0 {
			t.Fatal("the clusters have not met: the test tests nothing")
		}
		fresh := newMachine(t, net).open(t, memAddr(2), joins)
		awaitReady(t, fresh)
		if got, want := fresh.Status().Cluster, x.Status().Cluster; got != want {
			t.Errorf("the new node belongs to cluster %s, want %s", got, want)
		}
	})
}
