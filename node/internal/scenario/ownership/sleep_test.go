//go:build integration

package ownership_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// sleeping returns the number of running nodes whose replica of shard 1 sleeps.
func sleeping(c *nodetest.Cluster) (count int) {
	for _, n := range c.Nodes() {
		if harness.Inspect(n).Asleep(1) {
			count++
		}
	}
	return count
}

// awaitSleep waits until all replicas of shard 1 sleep, and returns the owner and its hold.
func awaitSleep(t *testing.T, c *nodetest.Cluster) (int, node.Hold) {
	t.Helper()
	c.Await("a sleeping shard", func() bool { return sleeping(c) == len(c.Replicas(1)) })
	owner := c.AwaitOwner(1)
	hold, _ := c.Node(owner).ShardAt(1).Owned()
	return owner, hold
}

// wantSleeping checks for d that the given number of replicas sleep. A read, of which an idle shard
// has a few in a minute, wakes one replica for a moment.
func wantSleeping(t *testing.T, c *nodetest.Cluster, want int, d time.Duration) {
	t.Helper()
	const samples = 97
	fewer := 0
	for range samples {
		time.Sleep(d / samples)
		got := sleeping(c)
		if got < want {
			fewer++
		}
		if got > want || fewer > 3 {
			t.Fatalf("got %d sleeping replicas, want %d", got, want)
		}
	}
}

// A long sleep costs no ownership and no lock, and does not delay a failover. The sleep outlasts the
// minute after which dragonboat closes unused connections.
func TestSleep_Failover(t *testing.T) {
	length := 70 * time.Second
	if os.Getenv("OARLOCK_NIGHTLY") != "" {
		length = time.Hour
	}
	for name, x := range map[string]struct {
		fault func(c *nodetest.Cluster, i int)
		most  time.Duration
	}{
		"Crash":  {(*nodetest.Cluster).Kill, 900 * time.Millisecond},
		"Freeze": {(*nodetest.Cluster).Pause, 1400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				lock := harness.MustLock(t, c.Node((c.AwaitOwner(1)+1)%3).ShardAt(1), "l")
				_, hold := awaitSleep(t, c)
				wantSleeping(t, c, 3, length)
				harness.WantErr(t, "the ownership", hold.Check(), nil)
				if took := failover(c, func(i int) { x.fault(c, i) }); took > x.most {
					t.Errorf("got a new owner after %v, want %v at most", took, x.most)
				}
				harness.WantErr(t, "the lock", lock.Check(), nil)
			})
		})
	}
}

// The first write to a sleeping shard takes one round trip, like any other, and wakes the group.
func TestSleep_FirstWrite(t *testing.T) {
	const delay = 5 * time.Millisecond
	for name, nodes := range map[string]int{"OneReplica": 1, "FiveReplicas": 5} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, nodes, &nodetest.Options{Replicas: nodes, Delay: delay}, func(t *testing.T, c *nodetest.Cluster) {
				s := c.Node(c.AwaitOwner(1)).ShardAt(1)
				harness.MustPut(t, s, "k", "opens the session")
				awaitSleep(t, c)
				wantSleeping(t, c, nodes, 2*time.Second)
				began := time.Now()
				harness.MustPut(t, s, "k", "v")
				if took := time.Since(began); took >= 3*delay {
					t.Errorf("the write took %v, want one round trip of %v", took, 2*delay)
				}
				time.Sleep(electionTimeout / 2)
				wantSleeping(t, c, 0, electionTimeout/4)
			})
		})
	}
}

// A follower's fault wakes the whole group and does not cost the lease. The group sleeps again when
// the follower has recovered.
func TestSleep_FollowerWakesItsGroup(t *testing.T) {
	heal := func(c *nodetest.Cluster, i int) { c.Heal(); c.Disk(i).Heal() }
	for name, x := range map[string]struct{ fault, heal func(*nodetest.Cluster, int) }{
		"Stopped": {(*nodetest.Cluster).Kill, (*nodetest.Cluster).Restart},
		"Mute":    {func(c *nodetest.Cluster, i int) { c.PartitionOneWay(i, c.Owner(1)) }, heal},
		"Stalled": {func(c *nodetest.Cluster, i int) {
			c.Disk(i).Stall()
			// Whatever the outcome, this write to another shard hangs on the disk.
			_, _ = c.Node(c.Owner(1)).ShardAt(2).Put(context.Background(), "k", nil, nil)
			c.Await("the stall", func() bool { return c.Node(i).Stats().DiskStalls > 0 })
		}, heal},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
				owner, hold := awaitSleep(t, c)
				x.fault(c, (owner+1)%3)
				time.Sleep(electionTimeout * 7 / 10)
				wantSleeping(t, c, 0, 2*time.Second)
				harness.WantErr(t, "the ownership", hold.Check(), nil)
				x.heal(c, (owner+1)%3)
				awaitSleep(t, c)
			})
		})
	}
}

// A write that waits for a blocked Raft worker ends the roll calls, although the log is unchanged.
// Shards 1 and 3 share a worker, which only a leader's hanging write blocks that soon.
func TestSleep_BlockedWriteEndsTheLease(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		for _, shard := range []int{1, 3} {
			c.PinOwner(shard, 0)
			c.AwaitOwnedBy(shard, 0)
		}
		owner, hold := awaitSleep(t, c)
		for i := range 3 {
			c.Disk(i).Stall()
		}
		_, _ = c.Node(owner).ShardAt(3).Put(harness.Within(t, electionTimeout/5), "k", nil, nil) // blocks the worker
		_, err := c.Node(owner).ShardAt(1).Put(harness.Within(t, electionTimeout*85/100), "k", nil, nil)
		if err == nil || hold.Check() == nil {
			t.Errorf("got %v from the write and %v from the ownership, want two errors", err, hold.Check())
		}
	})
}

// A write that hangs on a sleeping owner's disk ends the lease.
func TestSleep_HangingWriteEndsTheLease(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner, hold := awaitSleep(t, c)
		for i := range 3 {
			c.Disk(i).Stall()
		}
		_, err := c.Node(owner).ShardAt(1).Put(harness.Within(t, electionTimeout), "k", nil, nil)
		if err == nil || hold.Check() == nil {
			t.Errorf("got %v from the write and %v from the ownership, want two errors", err, hold.Check())
		}
	})
}

// A group stays awake while a replica would miss its leader between two roll calls.
func TestSleep_NeedsEveryReplica(t *testing.T) {
	shortTimeout := func(i int, c *node.Config) {
		if i == 2 {
			c.ElectionTimeout = electionTimeout / 2
		}
	}
	harness.Run(t, 3, &nodetest.Options{Config: shortTimeout}, func(t *testing.T, c *nodetest.Cluster) {
		c.PinOwner(1, 0)
		time.Sleep(electionTimeout)
		wantSleeping(t, c, 0, 4*time.Second)
	})
}

// A sleeping shard does not wait for the stall timeout when another shard's write blocks its Raft
// worker. Shards 1 and 3 share a worker.
func TestSleep_BlockedOwnerIsReplaced(t *testing.T) {
	o := &nodetest.Options{Shards: 3, Config: func(_ int, c *node.Config) { c.StallTimeout = time.Minute }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		took := failover(c, func(owner int) {
			c.Disk(owner).Stall()
			harness.MustPut(t, c.Node(c.AwaitOwner(3)).ShardAt(3), "k", "v")
		})
		if took > 4*electionTimeout {
			t.Errorf("got a new owner after %v, want %v at most", took, 4*electionTimeout)
		}
	})
}
