//go:build integration

package sick_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// On a single node with a slow disk, the busy shards do not keep the others from getting an owner.
func TestSoleVoter_NoShardStarves(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		shards      int
		sync, think time.Duration
		fixed       bool // the timeouts do not adapt
	}{
		{shards: 3, sync: 300 * ms},
		{shards: 16, sync: 300 * ms},
		{shards: 3, sync: 300 * ms, fixed: true},
		{shards: 16, sync: 300 * ms, fixed: true},
		{shards: 6, sync: 100 * ms},
		{shards: 6, sync: 75 * ms},
		{shards: 3, sync: 900 * ms, think: 100 * ms},
	} {
		t.Run(fmt.Sprint(tc.shards, tc.sync, tc.think, tc.fixed), func(t *testing.T) {
			o := &nodetest.Options{Shards: tc.shards}
			if tc.fixed {
				o.Config = func(_ int, c *node.Config) { c.ElectionTimeout, c.MaxOwnerLease = time.Second, 800*ms }
			}
			harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
				c.Kill(0)
				c.Restart(0)
				c.Disk(0).Slow(tc.sync)
				defer c.Disk(0).Heal()
				ctx := harness.Within(t, 100*tc.sync)
				harness.Concurrently(tc.shards, func(i int) {
					writes := 0
					for ctx.Err() == nil {
						if _, err := c.Node(0).ShardAt(i+1).Put(ctx, "k", nil, nil); err == nil {
							writes++
						}
						time.Sleep(tc.think)
					}
					if writes < 10 {
						t.Errorf("shard %d: got %d writes in the time of 100 syncs, want at least 10", i+1, writes)
					}
				})
			})
		})
	}
}
