package node_test

import (
	"fmt"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Users store these numbers, so they must never change. They were computed with the C library of xxHash.
func TestShardOf(t *testing.T) {
	for key, want := range map[string][3]int{
		"":           {10, 10, 410},
		"acme":       {5, 13, 13},
		"customer-1": {5, 9, 409},
		"42":         {6, 10, 186},
		"Müller":     {11, 3, 131},
		"a key that is longer than one stripe of 32 bytes": {7, 3, 83},
	} {
		if got := [3]int{node.ShardOf(key, 12), node.ShardOf(key, 16), node.ShardOf(key, 512)}; got != want {
			t.Errorf("%q with 12, 16 and 512 shards: got %v, want %v", key, got, want)
		}
	}
	for shards, want := range map[int]int{-1: 0, 0: 0, 1: 1} {
		if got := node.ShardOf("acme", shards); got != want {
			t.Errorf("%d shards: got %d, want %d", shards, got, want)
		}
	}
}

// Contains, ShardOf and Node.Shard agree, also after the ownership has ended.
func TestOwnership_Contains(t *testing.T) {
	const shards = 3
	harness.Run(t, 1, &nodetest.Options{Shards: shards}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		o, _ := n.ShardAt(2).Owned()
		check := func() {
			for i := range 20 {
				key := fmt.Sprint("customer-", i)
				id := node.ShardOf(key, shards)
				if n.Shard(key).ID() != id || o.Contains(key) != (id == 2) {
					t.Errorf("%q: got shard %d and %v for shard 2, want shard %d", key, n.Shard(key).ID(), o.Contains(key), id)
				}
			}
		}
		check()
		c.Close(0)
		check()
		if (node.Ownership{}).Contains("") {
			t.Error("the zero Ownership contains a key")
		}
	})
}
