package workload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node/pool"
)

// A pool can only grow, so the nodes move on to a new pool after each poolLife. Each starts with
// firstPoolSize partitions and is doubled after each third of its life.
const (
	poolLife      = 30 * time.Second
	firstPoolSize = 2
)

// poolAt returns the name and the size that the current pool should have.
func poolAt(now time.Duration) (name string, size int) {
	return fmt.Sprint("lab-", int(now/poolLife)), firstPoolSize << (3 * (now % poolLife) / poolLife)
}

// pools makes the node a worker of the current pool. After healing, every node must see all
// partitions with their workers, and run its own.
func pools(c *Client) {
	var running sync.Map // the names of this node's partitions under which a write has succeeded
	c.Go(func(ctx context.Context) {
		for c.Pause(ctx, 100*time.Millisecond) {
			now := c.Now()
			name, _ := poolAt(now)
			life, cancel := context.WithTimeout(ctx, poolLife-now%poolLife)
			if p, err := pool.Open(life, c.N, name, firstPoolSize); err == nil {
				options := &pool.OwnOptions{Load: &pool.LoadOptions{}}
				_ = p.Own(life, options, func(held context.Context, part *pool.Partition) error { // ends with life or the node
					c.holdPartition(ctx, held, name, part, &running)
					return nil
				})
				p.Close()
			}
			cancel()
		}
	})
	c.Loop("pool", 2*time.Second, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		name, size := poolAt(c.Now())
		plan, err := pool.Describe(ctx, c.N, name)
		if err != nil {
			return false
		}
		if len(plan.Partitions) < size {
			if p, err := pool.Open(ctx, c.N, name, 2*len(plan.Partitions)); err == nil {
				p.Close()
			}
		}
		return !slices.ContainsFunc(plan.Partitions, func(a pool.Assignment) bool {
			_, runs := running.Load(history.PartitionName(name, a.Partition, len(plan.Partitions)))
			return a.Holder == "" || a.Holder != a.Worker || a.Holder == c.N.ID() && !runs
		})
	})
}

// holdPartition tracks a partition and writes under it. The record stands for a key that stays in
// the first half at each doubling. The last write follows the start of the handover, or the loss.
func (c *Client) holdPartition(ctx, held context.Context, name string, part *pool.Partition, running *sync.Map) {
	hold, shard := history.PartitionName(name, part.Index(), part.Of()), part.Shard().ID()
	defer c.Track(hold, shard, part)()
	defer running.Delete(hold)
	key := fmt.Sprintf("key %d of %s", part.Index(), name)
	for more := true; more; more = c.Pause(held, 2*time.Second) {
		if c.Guarded(ctx, key, shard, part) {
			running.Store(hold, nil)
		}
		part.AddLoad(float64(10 * (part.Index() + 1)))
	}
	c.Pause(ctx, 200*time.Millisecond) // A holder that drains slowly gives an overlap time to show.
	c.Guarded(ctx, key, shard, part)
}
