//go:build integration

package placement_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// awaitReplicas waits until all running nodes agree that every shard has the given number of
// replicas.
func awaitReplicas(c *nodetest.Cluster, want int) {
	c.Await(fmt.Sprintf("%d replicas of each shard", want), harness.Throttle(func() bool {
		for _, n := range c.Nodes() {
			for _, s := range n.Status().Shards {
				if len(s.Replicas) != want {
					return false
				}
			}
		}
		return true
	}))
}

// A cluster bootstrapped by one node grows to three replicas as others join, without losing a held
// lock. Afterwards it survives the loss of any node.
func TestGrowth_OneToThree(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 3, Config: harness.ReplaceAfter(time.Minute)})
		c.AwaitReady()
		lock, err := c.Node(0).ShardAt(1).Lock(t.Context(), "l", nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Track("l", lock)
		if _, err := c.Node(0).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatal(err)
		}
		c.Add(nil)
		time.Sleep(20 * time.Second)
		if got := harness.ReplicasOf(c, 0, 1); len(got) != 1 {
			t.Errorf("with two nodes: replicas on %v, want one: an even number outlives no more", got)
		}
		c.Add(nil)
		time.Sleep(20 * time.Second) // a new node gets no replica beside a single one for half of ReplaceAfter, 30 s here
		for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(time.Millisecond) {
			for i, n := range c.Nodes()[:2] {
				if code := harness.Probe(n, "/readyz").Code; code != http.StatusOK {
					t.Fatalf("node %d is not ready while replicas are moved to it: %d", i, code)
				}
			}
		}
		awaitReplicas(c, 3)
		if err := lock.Check(); err != nil {
			t.Errorf("lock: %v", err)
		}
		c.Kill(c.AwaitOwner(1))
		owner := c.AwaitOwner(1)
		r, err := c.Node(owner).ShardAt(1).Get(t.Context(), "k")
		if err != nil || !slices.Equal(r.Value, []byte("v")) {
			t.Errorf("after the first owner died: got %q, %v", r.Value, err)
		}
	})
}

// All shards of a single-node cluster soon grow to three replicas, although they grow one at a time
// and the planner changes meanwhile.
func TestGrowth_OneToThree_ManyShards(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 3, Shards: harness.UnderRace(6, 2), Config: func(_ int, c *node.Config) { c.MaxMoves, c.ReplaceAfter = 1, 10*time.Minute }})
		c.AwaitReady()
		c.Add(nil)
		c.Add(nil)
		began := time.Now()
		harness.AwaitReplicated(c)
		if took := time.Since(began); took > 210*time.Second {
			t.Errorf("it took %v, want the two minutes for new nodes once", took)
		}
	})
}

// A node is replaced once it has been away for ReplaceAfter, and no earlier. When it returns its
// replicas are deleted, and no acknowledged write is lost.
func TestHealing_ReplacesTheLost(t *testing.T) {
	const after = 30 * time.Second
	harness.Run(t, 3, &nodetest.Options{Shards: 2, Config: harness.ReplaceAfter(after)}, func(t *testing.T, c *nodetest.Cluster) {
		c.Add(nil)
		time.Sleep(20 * time.Second)
		id := c.Node(0).ID()
		write := func(key string) {
			t.Helper()
			for s := 1; s <= 2; s++ {
				if _, err := c.Node(3).ShardAt(s).Put(t.Context(), key, []byte(key), nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		has := func() bool { return harness.HasReplicas(c, 1, id) }
		write("before")
		c.Kill(0)
		time.Sleep(after)
		if !has() {
			t.Errorf("replaced before %v were over", after)
		}
		write("meanwhile")
		c.Await("its replicas to be elsewhere", func() bool { return !has() })
		awaitReplicas(c, 3)
		time.Sleep(10 * time.Second)
		for i := 1; i <= 3; i++ { // each may have to give the leadership to any other
			if got, want := harness.Inspect(c.Node(i)).Voters(1), harness.ReplicasOf(c, i, 1); !slices.Equal(got, want) {
				t.Errorf("node %d: voters: got %v, want %v", i, got, want)
			}
		}
		c.Restart(0)
		time.Sleep(20 * time.Second)
		c.Kill(1) // the new replicas are needed now
		write("after")
		for s := 1; s <= 2; s++ {
			for _, key := range []string{"before", "meanwhile", "after"} {
				if r, err := c.Node(2).ShardAt(s).Get(t.Context(), key); err != nil || string(r.Value) != key {
					t.Errorf("shard %d: %s is %q, %v", s, key, r.Value, err)
				}
			}
		}
	})
}

// A node that keeps crashing after a few seconds is replaced, although no single absence reaches
// ReplaceAfter.
func TestHealing_FlappingNode(t *testing.T) {
	const after = time.Minute
	harness.Run(t, 3, &nodetest.Options{Config: harness.ReplaceAfter(after)}, func(t *testing.T, c *nodetest.Cluster) {
		c.Add(nil)
		time.Sleep(10 * time.Second)
		id := c.Node(0).ID()
		has := func() bool { return harness.HasReplicas(c, 1, id) }
		for round := range 2 {
			if !has() {
				t.Fatalf("replaced after %d absences, each shorter than %v", round, after)
			}
			c.Kill(0)
			time.Sleep(after - 10*time.Second)
			if round == 0 {
				c.Restart(0)
				time.Sleep(12 * time.Second)
			}
		}
		if has() {
			t.Errorf("a node that was up for 12s in %v still has its replicas", 2*after)
		}
	})
}

// Drain moves a node's shards and replicas to other nodes. If there are too few, the error says so
// and nothing is given up.
func TestNode_Drain(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 2, Bootstrap: 3, Config: func(i int, c *node.Config) {
		if i == 3 {
			c.Bootstrap = 0
		}
	}}, func(t *testing.T, c *nodetest.Cluster) {
		for _, i := range []int{0, 1} {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			err := c.Node(i).Drain(ctx)
			cancel()
			if i == 0 && err != nil {
				t.Fatalf("drain with another node there: %v", err)
			}
			if i == 1 && (!errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "start another")) {
				t.Errorf("drain without another node: got %v, want what is in the way", err)
			}
		}
		awaitReplicas(c, 3)
		c.Await("an empty disk", func() bool { return len(harness.Inspect(c.Node(0)).StoredReplicas()) == 0 })
		if err := c.Node(0).Drain(harness.Within(t, time.Second)); err != nil {
			t.Errorf("drain with nothing left: %v", err)
		}
		c.Shutdown(0)
		c.Kill(c.AwaitOwner(1))
		c.AwaitOwner(1)
	})
}

// A node drains to the third node while the second is dead. The dead node is removed from each
// group first; otherwise the draining node would be needed for the quorum.
func TestNode_Drain_BesideADeadOne(t *testing.T) {
	for dead := range 3 {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
				drained, last := (dead+1)%3, (dead+2)%3
				harness.MustPut(t, c.Node(last).ShardAt(1), "k", "v")
				c.Kill(dead)
				time.Sleep(20 * time.Second)
				if err := c.Node(drained).Drain(harness.Within(t, 2*time.Minute)); err != nil {
					t.Fatal(err)
				}
				c.Shutdown(drained)
				if r, err := c.Node(last).ShardAt(1).Get(harness.Within(t, 20*time.Second), "k"); err != nil || string(r.Value) != "v" {
					t.Errorf("get at the last node: got %q, %v", r.Value, err)
				}
			})
		})
	}
}

// Two nodes join a single node and are lost with their disks before they have any data. The first
// node keeps everything and grows onto other nodes.
func TestGrowth_NewcomersAreLost(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 3, Config: func(_ int, c *node.Config) {
			c.ReplaceAfter, c.StallTimeout = 10*time.Second, 2*time.Minute // they are given replicas though their disks hang
		}})
		c.AwaitReady()
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		var lost []int
		for range 2 {
			i := c.Add(nil)
			c.AwaitReady()
			c.Disk(i).Stall() // it gets nothing
			c.MayFail(i)
			lost = append(lost, i)
		}
		c.Await("replicas for the newcomers", func() bool { return len(harness.ReplicasOf(c, 0, 1)) == 3 })
		for _, i := range lost {
			c.Kill(i)
			c.Wipe(i)
		}
		c.Add(nil)
		c.Add(nil)
		c.Await("replicas on those that came after them", func() bool {
			all := strings.Join(harness.ReplicasOf(c, 0, 1), " ")
			return strings.Contains(all, c.Node(3).ID()) && strings.Contains(all, c.Node(4).ID())
		})
		c.Await("nothing to move", func() bool {
			moves, err := c.Node(0).Plan(t.Context())
			return err == nil && len(moves) == 0
		})
		c.Kill(0)
		if r, err := c.Node(3).ShardAt(1).Get(harness.Within(t, 30*time.Second), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("without the first node: got %q, %v, want v", r.Value, err)
		}
	})
}

// A node that dies before it receives its assigned replicas blocks nothing. Those replicas go
// elsewhere, as do the replicas of a draining node.
func TestNode_Drain_BesideADeadNewcomer(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: harness.UnderRace(8, 3), Config: func(_ int, c *node.Config) {
		c.StallTimeout, c.MaxMoves = 5*time.Minute, 2 // it is given replicas though its disk hangs
	}}, func(t *testing.T, c *nodetest.Cluster) {
		dead := c.Add(nil)
		c.AwaitReady()
		c.Disk(dead).Stall() // it gets nothing
		c.MayFail(dead)
		id := c.Node(dead).ID()
		c.Await("replicas for the newcomer", harness.Throttle(func() bool { return harness.HasReplicas(c, 0, id) }))
		c.Kill(dead)
		c.Add(nil)
		if err := c.Node(0).Drain(harness.Within(t, 3*time.Minute)); err != nil {
			t.Error(err)
		}
	})
}

// The node with the only replicas restarts with NoReplicas, and their new node is lost before it
// receives them. They move to another node.
func TestGrowth_LoneVoterWithoutReplicas(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		var none atomic.Bool
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 1, Config: func(i int, c *node.Config) {
			c.ReplaceAfter, c.StallTimeout = 10*time.Second, 5*time.Minute
			if i == 0 && none.Load() {
				c.NoReplicas, c.Bootstrap = true, 0
			}
		}})
		c.AwaitReady()
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		lost := c.Add(nil)
		c.AwaitReady()
		c.Disk(lost).Stall() // it gets nothing
		c.MayFail(lost)
		none.Store(true)
		c.Kill(0)
		c.Restart(0)
		id := c.Node(lost).ID()
		c.Await("a replica for the newcomer", func() bool { return harness.HasReplicas(c, 0, id) })
		c.Kill(lost)
		c.Wipe(lost)
		c.Add(nil)
		if err := c.Node(0).Drain(harness.Within(t, 3*time.Minute)); err != nil {
			t.Fatal(err)
		}
		c.Shutdown(0)
		if r, err := c.Node(2).ShardAt(1).Get(harness.Within(t, 20*time.Second), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("get at the last node: got %q, %v", r.Value, err)
		}
	})
}

// Two nodes join a single node and are lost with their disks 90 s later. Nothing is lost, because
// they were not yet given the replicas that would have formed a majority.
func TestGrowth_NewcomersAreShortLived(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 3})
		c.AwaitReady()
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		lost := []int{c.Add(nil), c.Add(nil)}
		time.Sleep(15 * time.Second)
		if moves, err := c.Node(0).Plan(t.Context()); err != nil || len(moves) != 2 {
			t.Errorf("plan with two new nodes: got %v, %v, want that both shards are to grow", moves, err)
		}
		time.Sleep(75 * time.Second)
		for _, i := range lost {
			c.Kill(i)
			c.Wipe(i)
		}
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "w")
	})
}

// A moved replica is the only one in its group, and is killed shortly after the old replica was
// removed. After the restart it owns the shard without waiting for the removed replica's vote.
func TestGrowth_KilledAfterAMove(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		const shards = 4
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 1, Shards: shards})
		c.AwaitReady()
		c.Add(nil)
		moved := func() (all []int) {
			for s := 1; s <= shards; s++ {
				if slices.Equal(harness.ReplicasOf(c, 0, s), []string{c.Node(1).ID()}) && c.Owner(s) == 1 {
					all = append(all, s)
				}
			}
			return all
		}
		c.Await("shards on the new node", func() bool {
			moves, err := c.Node(0).Plan(t.Context())
			return len(moved()) > 0 && err == nil && len(moves) == 0
		})
		time.Sleep(10 * time.Second)
		there := moved()
		c.Kill(1)
		c.Restart(1)
		for _, s := range there {
			c.AwaitOwner(s)
		}
	})
}

// The only voter of a growing group loses power while saving a write that the new replicas already
// have. They must not treat that write as committed. Otherwise they would never follow again, and
// the shard would stay on one disk.
func TestGrowth_LoneVoterLosesAWrite(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Replicas: 3, Shards: 1, Config: harness.ReplaceAfter(time.Minute)})
		c.AwaitReady()
		harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
		a, b := c.Add(nil), c.Add(nil)
		c.Await("replicas for the newcomers", func() bool { return len(harness.ReplicasOf(c, 0, 1)) == 3 })
		c.Disk(b).Stall() // so that nobody votes yet
		c.Await("the first newcomer to follow", func() bool {
			return c.Node(a).Status().Shards[1].Applied >= c.Node(0).Status().Shards[1].Applied && c.Node(a).Status().Shards[1].Applied > 0
		})
		if n := len(harness.Inspect(c.Node(0)).Voters(1)); n != 1 {
			t.Fatalf("%d replicas vote: the test tests nothing", n)
		}
		c.Disk(0).Stall()
		lost := c.Node(0).ShardAt(1)
		go func() { _, _ = lost.Put(harness.Within(t, time.Second), "k", []byte("lost"), nil) }() // stops in a second
		time.Sleep(50 * time.Millisecond)
		c.Kill(0)
		c.Disk(0).Heal()
		c.Disk(b).Heal()
		c.Restart(0)
		c.AwaitReady()
		c.Await("three voters", func() bool { return len(harness.Inspect(c.Node(0)).Voters(1)) == 3 })
	})
}
