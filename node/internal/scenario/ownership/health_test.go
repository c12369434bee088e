//go:build integration

package ownership_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Nodes that are killed at any point of their startup block nobody and are known to be gone within
// a minute. Live nodes are never declared gone.
//
// See https://github.com/grafana/dskit/issues/207.
func TestHealth_ShortLivedNodes(t *testing.T) {
	o := harness.GrowingCluster(func(c *node.Config) { c.ReplaceAfter = 10 * time.Second })
	o.Shards = 1
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		rng := rand.New(rand.NewPCG(7, 8))
		ends := map[int]time.Time{} // of those that live
		for made := 0; made < harness.Scale(20, 500) || len(ends) > 0; {
			if made < harness.Scale(20, 500) {
				i := c.Add(nil)
				ends[i] = time.Now().Add(time.Duration(rng.IntN(1+[]int{300, 20_000}[made%2])) * time.Millisecond)
				made++
			}
			time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
			for i, end := range ends {
				if time.Now().After(end) {
					c.Kill(i)
					delete(ends, i)
				}
			}
			began := time.Now()
			harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
			if took := time.Since(began); took > 6*time.Second {
				t.Errorf("after %d nodes a write took %v", made, took)
			}
			for k := 1; k < 3; k++ {
				if !slices.Contains(harness.Alive(c.Node(0)), c.Node(k).ID()) {
					t.Fatalf("after %d nodes founder %d is not alive", made, k)
				}
			}
		}
		time.Sleep(time.Minute)
		for i := range 3 {
			if got := len(harness.Alive(c.Node(i))); got != 3 {
				t.Errorf("node %d knows %d nodes that live, want 3", i, got)
			}
		}
		harness.AwaitReplicated(c)
	})
}

// The cluster does not wait for departed nodes that never had a replica. A shard that has
// permanently lost two of five replicas shrinks to three.
//
// See https://github.com/grafana/dskit/issues/207.
func TestHealth_NodesWithoutReplicasAreNotAwaited(t *testing.T) {
	o := harness.GrowingCluster(nil)
	o.Shards = 1
	harness.Run(t, 5, o, func(t *testing.T, c *nodetest.Cluster) {
		with := c.Node(0).Status().Shards[1].Replicas // these stay
		look := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return slices.Contains(with, n.ID()) })
		system := func() int { return len(c.Node(look).Status().Shards[0].Replicas) }
		c.Await("five replicas of the system shard", func() bool { return system() == 5 })
		for range 2 {
			i := c.Add(nil)
			time.Sleep(2 * time.Second)
			c.Kill(i)
		}
		for i := range 5 {
			if !slices.Contains(with, c.Node(i).ID()) {
				c.Kill(i)
			}
		}
		c.Await("three replicas of the system shard", func() bool { return system() == 3 })
		harness.AwaitReplicated(c)
	})
}

// A node that cannot commit in one shard loses that shard and keeps the others, however healthy it
// looks in gossip.
//
// See https://github.com/cockroachdb/docs/pull/19755.
func TestHealth_IsPerShard(t *testing.T) {
	harness.Run(t, 5, &nodetest.Options{Shards: harness.UnderRace(10, 5), Replicas: 3}, func(t *testing.T, c *nodetest.Cluster) {
		// The owner of the system shard, which has replicas on all five, is cut from the two others of a shard of its own.
		c.Await("five replicas of the system shard", func() bool { return len(c.Node(0).Status().Shards[0].Replicas) == 5 })
		harness.AwaitReplicated(c)
		owner := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.Status().Shards[0].Owned })
		system := c.Node(owner).Status().Shards[0]
		shard := 1
		for c.AwaitOwner(shard) != owner {
			shard++
		}
		var with []int
		for _, id := range c.Node(owner).Status().Shards[shard].Replicas {
			if id != c.Node(owner).ID() {
				with = append(with, slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.ID() == id }))
			}
		}
		for _, i := range with {
			c.Reject(owner, i)
		}
		began := time.Now()
		harness.MustPut(t, c.Node(harness.Others(c, append(with, owner)...)[0]).ShardAt(shard), "k", "v")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the next write took %v", took)
		}
		time.Sleep(10 * time.Second)
		if _, ok := c.Node(owner).ShardAt(shard).Owned(); ok {
			t.Error("it still owns the shard in which it can commit nothing")
		}
		if now := c.Node(owner).Status().Shards[0]; !now.Owned || now.Token != system.Token {
			t.Errorf("it lost the system shard: owned %v under token %d, want %d", now.Owned, now.Token, system.Token)
		}
	})
}

// A node that comes and goes every two seconds loses its shards to other nodes, which keep them. It
// loses no replica.
//
// See https://aphyr.com/posts/330-jepsen-rethinkdb-2-2-3-reconfiguration.
func TestHealth_FlappingNodeLosesOwnership(t *testing.T) {
	harness.Run(t, 4, harness.GrowingCluster(nil), func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(35 * time.Second) // the fourth is no longer new, and has what it should have
		harness.AwaitReplicated(c)
		flaps := c.AwaitOwner(1)
		stays := harness.Others(c, flaps)[0]
		before := harness.ReplicaSets(c.Node(stays))
		moves, owner := make([]int, 3), []int{0, c.AwaitOwner(1), c.AwaitOwner(2)}
		for range harness.UnderRace(30, 8) {
			c.Isolate(flaps)
			time.Sleep(2 * time.Second)
			c.Heal()
			for range 20 {
				time.Sleep(100 * time.Millisecond)
				for s := 1; s <= 2; s++ {
					if now := c.Owner(s); now >= 0 && now != owner[s] {
						moves[s], owner[s] = moves[s]+1, now
					}
				}
			}
		}
		if moves[1] > 5 || moves[2] > 5 {
			t.Errorf("the shards changed hands %v times in two minutes, want at most 5 each", moves[1:])
		}
		if after := harness.ReplicaSets(c.Node(stays)); after != before {
			t.Errorf("replicas moved:\n%s\nbefore:\n%s", after, before)
		}
	})
}
