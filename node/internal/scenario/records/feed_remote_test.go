//go:build integration

package records_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node without a replica reads a revision that arrives in parts only once, and then waits for the
// next.
func TestWatch_FeedGoesOnBehindALargeRevision(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		c.Delay(remote, 0, 10*time.Millisecond, 0)
		s := c.Node(0).ShardAt(1)
		x, err := s.Session(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		for k := range 12 { // over 4 MiB
			if _, err := s.In(x).Put(t.Context(), fmt.Sprintf("k%02d", k), make([]byte, 512<<10), &node.PutOptions{Ephemeral: true}); err != nil {
				t.Fatal(err)
			}
		}
		m := c.Mirror(c.Node(remote).ShardAt(1), "k", nil)
		time.Sleep(2 * time.Second)
		if err := x.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		before := c.Node(0).Stats().RequestsServed
		time.Sleep(30 * time.Second)
		if n := c.Node(0).Stats().RequestsServed - before; n > 150 {
			t.Errorf("%d requests in 30 quiet seconds, want about 2 a second", n)
		}
		if n, _ := m.Events(); n != 12 {
			t.Errorf("got %d events, want 12", n)
		}
		m.Stop()
	})
}

// If the network is slower than the usual attempt timeout, a watch on a node without a replica
// raises its timeout.
func TestWatch_SlowNetwork(t *testing.T) {
	quick := func(_ int, c *node.Config) { c.ElectionTimeout = 300 * time.Millisecond }
	harness.Run(t, 1, &nodetest.Options{Config: quick}, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		m := c.Mirror(c.Node(remote).ShardAt(1), "k", nil)
		time.Sleep(time.Second)
		for i, delay := range []time.Duration{300 * time.Millisecond, 600 * time.Millisecond} { // a read gets 500 ms, and one that waits 900 ms
			c.Delay(remote, 0, delay, 0)
			time.Sleep(20 * time.Second)
			harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
			time.Sleep(10 * delay)
			if n, _ := m.Events(); n != i+1 {
				t.Errorf("got %d events at a delay of %v, want %d", n, delay, i+1)
			}
		}
		c.Heal()
		m.Stop()
	})
}

// If the local replica is partitioned only from the owner, or waits for its disk, another replica
// serves the watch. Each change arrives once, also after the local replica recovers.
func TestWatch_DeafReplica(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		m := c.Mirror(c.Node(i).ShardAt(1), "k", &node.WatchOptions{Initial: true})
		time.Sleep(time.Second)
		n := 0
		put := func(what string, within time.Duration) {
			t.Helper()
			harness.MustPut(t, c.Node(i).ShardAt(1), fmt.Sprint("k", n%3), fmt.Sprint(n))
			n++
			time.Sleep(within)
			if got, _ := m.Events(); got != n || m.Err() != nil {
				t.Errorf("%s: got %d events, %v, want %d", what, got, m.Err(), n)
			}
		}
		for _, fault := range []struct {
			what       string
			begin, end func()
		}{
			{"cut off from the owner", func() { c.Drop(owner, i) }, c.Heal},
			{"a disk that hangs", c.Disk(i).Stall, c.Disk(i).Resume},
		} {
			fault.begin()
			put(fault.what+", at first", 10*time.Second)
			put(fault.what, 2*time.Second)
			fault.end()
			for range 10 {
				put(fault.what+", no longer", time.Second)
			}
		}
		m.Stop()
	})
}

// A new replica that is partitioned before it votes never reports a missing leader. A watch on its
// node is still served by another replica.
func TestWatch_ReplicaVotesNotYet(t *testing.T) {
	harness.RunWithSpare(t, func(t *testing.T, c *nodetest.Cluster, owner, here, victim int) {
		harness.MustPut(t, c.Node(owner).ShardAt(1), "before", "")
		m := c.Mirror(c.Node(here).ShardAt(1), "k", nil)
		c.Kill(victim)
		began := time.Now()
		for stale := c.Node(here).ShardAt(1).Stale(math.MaxInt64); !harness.Inspect(c.Node(here)).HasReplica(1) || !harness.Has(t, stale, "before"); time.Sleep(time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatal("no replica within a minute")
			}
		}
		c.Drop(here, owner)
		for n := range 3 {
			harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "v")
			time.Sleep(10 * time.Second)
			if got, _ := m.Events(); got != n+1 {
				t.Errorf("got %d events, want %d", got, n+1)
			}
		}
		c.Heal()
		m.Stop()
	})
}

// Nodes whose replicas have no leader poll each other only a few times a second.
func TestFeed_NoLeaderNoStorm(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		left := harness.Others(c, owner)
		for _, i := range left {
			c.Mirror(c.Node(i).ShardAt(1), "k", nil)
		}
		harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "v")
		c.Disk(left[0]).Stall() // so that it does not vote
		c.Kill(owner)
		time.Sleep(20 * time.Second)
		served := func() uint64 { return c.Node(left[0]).Stats().RequestsServed + c.Node(left[1]).Stats().RequestsServed }
		before := served()
		time.Sleep(30 * time.Second)
		if n := served() - before; n > 500 {
			t.Errorf("%d requests in 30 s without a leader, want a few a second", n)
		}
	})
}

// While the local replica receives a snapshot after a long absence, another replica serves the
// watch.
func TestWatch_ReplicaCatchesUp(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Env: harness.ShortLogs}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		c.Kill(i)
		for k := range 300 {
			harness.MustPut(t, c.Node(owner).ShardAt(1), fmt.Sprint("a", k), "v")
		}
		c.Delay(owner, i, 300*time.Millisecond, 0) // so that the state takes its time
		c.Restart(i)
		m := c.Mirror(c.Node(i).ShardAt(1), "k", &node.WatchOptions{Initial: true})
		applied := func(n int) uint64 { return c.Node(n).Status().Shards[1].Applied }
		c.Await("the listing", func() bool { _, synced := m.Events(); return synced > 0 })
		before := applied(owner)
		harness.MustPut(t, c.Node(owner).ShardAt(1), "k", "v")
		for range 100 {
			time.Sleep(20 * time.Millisecond)
			if n, _ := m.Events(); n > 0 {
				break
			}
		}
		if n, _ := m.Events(); n != 1 {
			t.Errorf("got %d events 2s after a change, while the replica here is at %d of %d", n, applied(i), before)
		}
		c.Heal()
		m.Stop()
	})
}

// After a long partition heals, another replica serves the watch until the local one has caught up.
// Here the local replica stays behind, because its disk is too full for a snapshot.
func TestWatch_HealedReplicaStaysBehind(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Env: harness.ShortLogs}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		s := c.Node(owner).ShardAt(1)
		m := c.Mirror(c.Node(i).ShardAt(1), "k", nil)
		time.Sleep(time.Second)
		c.Isolate(i)
		for k := range 200 {
			harness.MustPut(t, s, fmt.Sprint("a", k), "v")
		}
		time.Sleep(12 * time.Second) // after 10 s its connections are closed, and with them goes what was on its way
		c.Disk(i).Low(true)
		c.Heal()
		time.Sleep(10 * time.Second)
		harness.MustPut(t, s, "k", "v")
		time.Sleep(2 * time.Second)
		if n, _ := m.Events(); n != 1 || m.Err() != nil {
			t.Errorf("got %d events and %v 2s after a change, want 1", n, m.Err())
		}
		c.Disk(i).Low(false)
		applied := func(n int) uint64 { return c.Node(n).Status().Shards[1].Applied }
		want := applied(owner)
		c.Await("the replica to catch up", func() bool { return applied(i) >= want })
		m.Stop()
	})
}
