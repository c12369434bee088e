package nodetest_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// placement describes where the replicas and the owners of all shards are.
func placement(c *nodetest.Cluster, shards int) (text string) {
	for s := range shards + 1 {
		text += fmt.Sprintf("shard %d: replicas %v, owner %d; ", s, c.Replicas(s), c.Owner(s))
	}
	return text
}

// After nodes are added, AwaitSettled returns only when replicas and owners have stopped moving.
func TestCluster_AwaitSettled_AfterAdd(t *testing.T) {
	for name, o := range map[string]*nodetest.Options{
		"Rebalance": {Shards: 2, Replicas: 1},
		"Growth":    {Shards: 1, Replicas: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.New(t, 1, o)
				c.AwaitSettled()
				before := placement(c, o.Shards)
				c.Add(nil)
				c.Add(nil)
				c.AwaitSettled()
				settled := placement(c, o.Shards)
				if settled == before {
					t.Errorf("no replica has moved to the new nodes: %s", settled)
				}
				time.Sleep(40 * time.Second)
				if later := placement(c, o.Shards); later != settled {
					t.Errorf("got %s\nafter %s", later, settled)
				}
			})
		})
	}
}
