//go:build integration

package ownership_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// With five replicas, the cost of a busy shard's lease does not depend on the number of shards.
func TestLease_ManyBusyShards(t *testing.T) {
	const replicas = 5
	harness.WantGrowth(t, "KiB for each shard", 16, 128, 1.15, func(t *testing.T, shards int) float64 {
		c := nodetest.New(t, replicas, &nodetest.Options{Shards: shards, Replicas: replicas})
		c.AwaitSettled()
		for _, n := range c.Nodes() {
			go n.Own(t.Context(), nil, func(ctx context.Context, o node.Ownership) error { // stops with the test
				for ; ctx.Err() == nil; time.Sleep(time.Second) {
					o.Shard().Put(ctx, "k", nil, nil)
				}
				return nil
			})
		}
		time.Sleep(time.Second)
		return harness.AllocatedKiB(func() { time.Sleep(2 * time.Second) }) / float64(shards)
	})
}
