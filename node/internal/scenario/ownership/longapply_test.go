//go:build integration

package ownership_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// slowShard shares an apply worker with shard 1 on any machine.
const slowShard = 5

// withLongApply runs test in a cluster in which node 0 owns shard 1, and takes several leases to apply
// the next entry of slowShard. Node 1 owns that shard.
func withLongApply(t *testing.T, settle time.Duration, test func(*testing.T, *nodetest.Cluster)) {
	t.Helper()
	harness.Run(t, 3, &nodetest.Options{Shards: slowShard, Config: fixedTimeouts}, func(t *testing.T, c *nodetest.Cluster) {
		for _, shard := range []int{1, slowShard} {
			c.PinOwner(shard, 1)
			c.AwaitOwnedBy(shard, 1)
		}
		time.Sleep(2 * time.Second) // A deferred flush would wait for a mutex, which stops virtual time.
		c.PinOwner(1, 0)
		c.AwaitOwnedBy(1, 0)
		time.Sleep(settle)
		var first sync.Once
		harness.Inspect(c.Node(0)).OnApply(slowShard, func() { first.Do(func() { time.Sleep(4 * electionTimeout) }) })
		test(t, c)
	})
}

// A long apply does not delay the writes of another shard, even if that shard's owner is new.
func TestLongApply_OtherShardsKeepWriting(t *testing.T) {
	withLongApply(t, 0, func(t *testing.T, c *nodetest.Cluster) {
		owned, _ := c.Node(0).ShardAt(1).Owned()
		for range 25 {
			harness.MustPut(t, c.Node(1).ShardAt(slowShard), "k", "")
			began := time.Now()
			harness.MustPut(t, c.Node(0).ShardAt(1), "k", "")
			if took := time.Since(began); took > 20*time.Millisecond {
				t.Errorf("a write to another shard took %v", took)
			}
			time.Sleep(electionTimeout / 5)
		}
		harness.WantErr(t, "the ownership", owned.Check(), nil)
	})
}

// A large backlog behind a long apply occupies the apply worker. Its other shards still keep their owner.
func TestLongApply_OtherShardsKeepOwner(t *testing.T) {
	withLongApply(t, 2*time.Second, func(t *testing.T, c *nodetest.Cluster) {
		holds, stop := keepWriting(t, c, 1)
		defer stop()
		for range 4 {
			harness.MustPut(t, c.Node(1).ShardAt(slowShard), "k", strings.Repeat("v", 400<<10))
		}
		time.Sleep(5 * electionTimeout)
		harness.WantErr(t, "the ownership", holds[0].Check(), nil)
	})
}
