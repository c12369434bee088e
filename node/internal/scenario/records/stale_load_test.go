//go:build integration

package records_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Stale reads share their refreshes, so they do not overflow the queue of an owner with a slow disk.
func TestShard_Stale_ManyReaders(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		s := c.Node(owner).ShardAt(1)
		harness.MustPut(t, s, "k", "v")
		c.Disk(owner).Slow(60 * time.Millisecond)
		defer c.Disk(owner).Heal()
		var wg sync.WaitGroup
		var slow atomic.Int64
		load := harness.Within(t, 2*time.Second)
		wg.Go(func() { // Stops with the load.
			for load.Err() == nil {
				_, _ = s.Put(load, "k", nil, nil)
			}
		})
		for ; load.Err() == nil; time.Sleep(time.Millisecond) {
			for _, i := range harness.Others(c, owner) {
				wg.Go(func() { // Stops with the read.
					began := time.Now()
					_, err := c.Node(i).ShardAt(1).Stale(100*time.Millisecond).Get(t.Context(), "k")
					if err != nil || time.Since(began) > 200*time.Millisecond {
						slow.Add(1)
					}
				})
			}
		}
		wg.Wait()
		if slow.Load() > 0 {
			t.Errorf("%d of 4,000 reads failed or took over 200 ms", slow.Load())
		}
	})
}
