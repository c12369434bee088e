//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// remoteCluster has three nodes with all the replicas, at indexes 0 to 2, and five nodes without
// replicas.
func remoteCluster(t *testing.T, f func(t *testing.T, c *nodetest.Cluster, remote []int)) {
	t.Helper()
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 2})
		var remote []int
		for range 5 {
			remote = append(remote, c.Add(func(c *node.Config) { c.NoReplicas = true }))
		}
		c.AwaitReady()
		for _, sh := range c.Node(remote[0]).Status().Shards {
			for _, i := range remote {
				if slices.Contains(sh.Replicas, c.Node(i).ID()) {
					t.Fatalf("remote node %d has a replica of shard %d", i, sh.Shard)
				}
			}
		}
		f(t, c, remote)
	})
}

// Nodes without replicas read and write every shard, see each other's writes at once, and follow
// the owners across failovers.
func TestRemote_FollowsOwners(t *testing.T) {
	remoteCluster(t, func(t *testing.T, c *nodetest.Cluster, remote []int) {
		for round := range 4 {
			var wg sync.WaitGroup
			for _, i := range remote {
				wg.Go(func() {
					for s := range 2 {
						began := time.Now()
						harness.MustPut(t, c.Node(i).ShardAt(s+1), fmt.Sprintf("k%d", i), fmt.Sprint(round))
						if took := time.Since(began); took > 4*time.Second {
							t.Errorf("round %d: put at remote node %d took %v, want 4 s at most", round, i, took)
						}
					}
				})
			}
			wg.Wait()
			for k, i := range remote {
				reader := remote[(k+1)%len(remote)]
				r, err := c.Node(reader).ShardAt(1).Get(harness.Within(t, 10*time.Second), fmt.Sprintf("k%d", i))
				if err != nil || string(r.Value) != fmt.Sprint(round) {
					t.Errorf("round %d: get at remote node %d: got %q, %v, want %d", round, reader, r.Value, err, round)
				}
			}
			owner := c.AwaitOwner(1 + round%2)
			if round%2 == 0 {
				c.Kill(owner)
			} else {
				c.Shutdown(owner)
			}
			for k := range remote { // no pause for the failover
				harness.MustPut(t, c.Node(remote[k]).ShardAt(1+round%2), "during", "")
			}
			c.Restart(owner)
			c.AwaitReady()
		}
	})
}

// A lock held by a node without replicas survives failovers, and passes on in time when its holder
// dies.
func TestRemote_LockThroughFailovers(t *testing.T) {
	remoteCluster(t, func(t *testing.T, c *nodetest.Cluster, remote []int) {
		l, err := c.Node(remote[0]).ShardAt(1).Lock(t.Context(), "l", &node.LockOptions{TTL: 10 * time.Second}) // outlives two elections in a row
		if err != nil {
			t.Fatal(err)
		}
		c.Track("l", l)
		for range harness.UnderRace(3, 1) {
			owner := c.AwaitOwner(1)
			c.Kill(owner)
			c.AwaitOwner(1)
			time.Sleep(8 * time.Second)
			c.Restart(owner)
			c.AwaitReady()
			harness.WantErr(t, "a lock that was held through a failover", l.Check(), nil)
		}
		began := time.Now()
		c.Kill(remote[0])
		next := harness.MustLock(t, c.Node(remote[1]).ShardAt(1), "l")
		c.Track("l", next)
		if took := time.Since(began); took > 14*time.Second {
			t.Errorf("the lock of a dead remote node was granted after %v, want its 10 s and a bit", took)
		}
		if next.Token() <= l.Token() {
			t.Errorf("tokens: %d after %d", next.Token(), l.Token())
		}
	})
}

// An isolated node without replicas loses its lock by its own clock before another node gets it.
func TestRemote_LossInTime(t *testing.T) {
	remoteCluster(t, func(t *testing.T, c *nodetest.Cluster, remote []int) {
		l := harness.MustLock(t, c.Node(remote[0]).ShardAt(1), "l")
		c.Track("l", l)
		c.Isolate(remote[0])
		began := time.Now()
		got := make(chan *node.Lock, 1)
		go func() { // stops when the lock is granted; the test waits for it
			next, err := c.Node(remote[1]).ShardAt(1).Lock(harness.Within(t, time.Minute), "l", nil)
			if err != nil {
				t.Errorf("lock: %v", err)
			}
			got <- next
		}()
		harness.WantLost(t, "lock of a remote node that is cut off", l, began, 5*time.Second)
		next := <-got
		harness.WantErr(t, "the former lock at the grant of the next", l.Check(), node.ErrLost)
		if next != nil {
			c.Track("l", next)
		}
		c.Heal()
		if err := l.Unlock(harness.Within(t, 10*time.Second)); !errors.Is(err, node.ErrLost) {
			t.Errorf("unlock of the lost lock: got %v, want ErrLost", err)
		}
	})
}

// A node without replicas that is partitioned only from the owner relays its calls, locks and
// renewals through another node.
func TestRemote_Relay(t *testing.T) {
	remoteCluster(t, func(t *testing.T, c *nodetest.Cluster, remote []int) {
		for s := 1; s <= 2; s++ {
			c.Drop(remote[0], c.AwaitOwner(s))
		}
		at := c.Node(remote[0])
		l := harness.MustLock(t, at.ShardAt(1), "l")
		c.Track("l", l)
		for range 10 {
			time.Sleep(2 * time.Second)
			harness.MustPut(t, at.ShardAt(1), "k", "v")
			harness.MustPut(t, at.ShardAt(2), "k", "v")
		}
		harness.WantErr(t, "a lock that is renewed through a relay", l.Check(), nil)
		harness.WantErr(t, "unlock through a relay", l.Unlock(harness.Within(t, 10*time.Second)), nil)
	})
}

// Nodes without replicas return at other addresses and as new nodes. They are served although all
// nodes with replicas have moved, except the one that is the seed.
func TestRemote_Moves(t *testing.T) {
	remoteCluster(t, func(t *testing.T, c *nodetest.Cluster, remote []int) {
		c.Kill(remote[0])
		c.RestartAt(remote[0], "127.5.0.1:7400")
		c.Kill(remote[1])
		c.Wipe(remote[1])
		c.Restart(remote[1])
		c.AwaitReady()
		for i := range 2 {
			c.Close(i)
			c.RestartAt(i, fmt.Sprintf("127.6.0.%d:7400", i+1))
			c.AwaitReady()
		}
		for _, i := range remote {
			harness.MustPut(t, c.Node(i).ShardAt(1), "k", "v")
		}
	})
}

// A call succeeds even if its reply takes longer than the first attempt's timeout.
func TestShard_SlowNetwork(t *testing.T) {
	quick := func(_ int, c *node.Config) {
		c.ElectionTimeout, c.SessionTTL = 300*time.Millisecond, time.Minute // renewals get less time than they take
	}
	harness.Run(t, 1, &nodetest.Options{Config: quick}, func(t *testing.T, c *nodetest.Cluster) {
		remote := c.Add(func(c *node.Config) { c.NoReplicas = true })
		c.AwaitReady()
		s := c.Node(remote).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		run := func(context.Context, *node.Run) ([]byte, error) { return make([]byte, 2<<10), nil } // more than is remembered for a repeated answer
		if _, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "job", nil, run); err != nil {
			t.Fatal(err)
		}
		c.Delay(remote, 0, 400*time.Millisecond, 0) // an attempt gets 500 ms
		if _, err := s.Get(t.Context(), "k"); err != nil {
			t.Errorf("get: %v", err)
		}
		if _, err := s.Put(t.Context(), "k", []byte("w"), nil); err != nil {
			t.Errorf("put: %v", err)
		}
		if _, err := s.List(t.Context(), "", nil); err != nil {
			t.Errorf("list: %v", err)
		}
		if result, err := s.RunOnce(harness.Within(t, 30*time.Second), "job", nil, run); !errors.Is(err, node.ErrAlreadyDone) || len(result) != 2<<10 {
			t.Errorf("run once: got %d bytes, %v, want the recorded result", len(result), err)
		}
		c.Heal()
	})
}
