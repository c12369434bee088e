//go:build integration

package ownership_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node that receives a new replica does not forget the owner that it has reported, although the
// replica starts with no claim and then replays old ones.
func TestNode_WatchOwners_ReplicaIsMade(t *testing.T) {
	harness.RunWithSpare(t, func(t *testing.T, c *nodetest.Cluster, owner, here, victim int) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var mu sync.Mutex
		var told []node.ShardOwner
		var watch sync.WaitGroup
		watch.Go(func() { // stops with ctx
			for o, err := range c.Node(here).WatchOwners(ctx) {
				if err == nil {
					mu.Lock()
					told = append(told, o)
					mu.Unlock()
				}
			}
		})
		time.Sleep(2 * time.Second)
		c.Delay(here, owner, 300*time.Millisecond, 0) // so that the state takes its time
		c.Kill(victim)
		c.Await("a replica here", func() bool { return harness.Inspect(c.Node(here)).HasReplica(1) })
		time.Sleep(5 * time.Second)
		cancel()
		watch.Wait()
		o, owns := c.Node(owner).ShardAt(1).Owned()
		if len(told) == 0 || owns && (len(told) != 1 || told[0].Token != o.Token()) {
			t.Errorf("told of %+v, want the owner once, with token %d", told, o.Token())
		}
	})
}

// A node promptly reports the owner of a shard that it has a replica of, however many other shards
// have no owner.
func TestNode_WatchOwners_BesideDeadShards(t *testing.T) {
	const shards = 12
	harness.Run(t, 5, &nodetest.Options{Shards: shards}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		here := 0
		c.Kill(3)
		c.Kill(4)
		time.Sleep(20 * time.Second)
		var mu sync.Mutex
		told := map[int]node.Token{}
		var watch sync.WaitGroup
		watch.Go(func() { // stops with ctx
			for o, err := range c.Node(here).WatchOwners(ctx) {
				if err == nil {
					mu.Lock()
					told[o.Shard] = o.Token
					mu.Unlock()
				}
			}
		})
		time.Sleep(harness.UnderRace(time.Minute, 10*time.Second))
		moved, from, to := 0, 0, 0 // a shard of which there is a replica here, and another one that is alive
		for shard := 1; shard <= shards; shard++ {
			replicas := harness.ReplicasOf(c, here, shard)
			for i := range 3 {
				if owner := c.Owner(shard); owner >= 0 && owner != i && slices.Contains(replicas, c.Node(here).ID()) && slices.Contains(replicas, c.Node(i).ID()) {
					moved, from, to = shard, owner, i
				}
			}
		}
		harness.Inspect(c.Node(from)).HandOver(moved, c.Node(to).ID())
		c.AwaitOwnedBy(moved, to)
		o, _ := c.Node(to).ShardAt(moved).Owned()
		time.Sleep(1500 * time.Millisecond)
		mu.Lock()
		got := told[moved]
		mu.Unlock()
		if got < o.Token() { // it may move back
			t.Errorf("shard %d: told of token %d 1.5s after it moved, want %d", moved, got, o.Token())
		}
		cancel()
		watch.Wait()
	})
}

// A starting node learns a shard's owner from its log before gossip supplies the address. It then
// reports the owner again, with the address.
func TestNode_WatchOwners_AddressComesLater(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		here := harness.Others(c, c.AwaitOwner(1))[0]
		c.Close(here)
		c.Isolate(here)
		c.Restart(here)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var told []node.ShardOwner
		var watch sync.WaitGroup
		watch.Go(func() { // stops with ctx
			for o, err := range c.Node(here).WatchOwners(ctx) {
				if err == nil {
					told = append(told, o)
				}
			}
		})
		time.Sleep(3 * time.Second)
		c.Heal()
		c.Await("gossip about all nodes", func() bool { return len(harness.Alive(c.Node(here))) == c.Len() })
		time.Sleep(3 * time.Second) // it looks every second
		cancel()
		watch.Wait()
		if len(told) == 0 || told[len(told)-1].Member.Addr == "" {
			t.Errorf("told of %+v, want an owner with its address at last", told)
		}
	})
}
