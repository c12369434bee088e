//go:build integration

package ownership_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// runOneOwner runs a cluster with syncs of 2 ms in which node 0 owns three shards, and node 1 has just
// written to each. The gate has the entries of shard 1.
func runOneOwner(t *testing.T, f func(t *testing.T, c *nodetest.Cluster, gate *harness.Gate)) {
	var gate harness.Gate
	o := &nodetest.Options{Shards: 3, Env: func(_ int, e *env.Env) { e.Raft = &gate }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 3 {
			c.PinOwner(i+1, 0)
			c.AwaitOwnedBy(i+1, 0)
		}
		for i := range 3 {
			c.Delay(i, (i+1)%3, 100*time.Microsecond, 0)
			c.Disk(i).Slow(2 * time.Millisecond)
			defer c.Disk(i).Heal()
			harness.MustPut(t, c.Node(1).ShardAt(i+1), "first", "")
		}
		f(t, c, &gate)
	})
}

// keepBusy makes node 1 write to shards 2 and 3. stop returns the duration of the slowest write.
func keepBusy(t *testing.T, c *nodetest.Cluster) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	var slowest [16]time.Duration
	for k := range slowest {
		writers.Go(func() { // stops with ctx
			for ctx.Err() == nil {
				began := time.Now()
				if _, err := c.Node(1).ShardAt(2+k%2).Put(t.Context(), fmt.Sprint(k), nil, nil); err != nil {
					t.Errorf("put: %v", err)
				}
				slowest[k] = max(slowest[k], time.Since(began))
			}
		})
	}
	time.Sleep(100 * time.Millisecond)
	return func() time.Duration {
		cancel()
		writers.Wait()
		return slices.Max(slowest[:])
	}
}

// A shard whose entries stall holds up neither the entries of its owner's other shards, nor their
// replies. Its own writes are applied once.
func TestBusy_StalledShard(t *testing.T) {
	const stall, limit = 150 * time.Millisecond, 35 * time.Millisecond
	runOneOwner(t, func(t *testing.T, c *nodetest.Cluster, gate *harness.Gate) {
		stop := keepBusy(t, c)
		gate.OnPropose(func(_ *fsmpb.Entry, next func() error) error {
			time.Sleep(stall)
			return next()
		})
		harness.Concurrently(60, func(k int) {
			shard, began := 1+k%3, time.Now()
			if sum, err := c.Node(1).ShardAt(shard).Add(t.Context(), fmt.Sprint("sum", k), int64(k)); err != nil || sum != int64(k) {
				t.Errorf("shard %d: got %d, %v, want %d", shard, sum, err, k)
			}
			if took := time.Since(began); shard != 1 && took > limit {
				t.Errorf("a write in the stalled shard's request took %v, want at most %v", took, limit)
			}
		})
		gate.OnPropose(nil)
		if took := stop(); took > limit {
			t.Errorf("a write to another shard took %v, want at most %v", took, limit)
		}
	})
}

// A follower applies a write at once if the owner is not busy, and within 20 ms if it is. A follower
// that asks, as for a stale read or a hand-over, does not wait for that.
func TestBusy_FollowerLag(t *testing.T) {
	runOneOwner(t, func(t *testing.T, c *nodetest.Cluster, _ *harness.Gate) {
		owner, follower := harness.Inspect(c.Node(0)), harness.Inspect(c.Node(2))
		lag := func(shard int, then func()) time.Duration {
			harness.MustPut(t, c.Node(0).ShardAt(shard), "k", "")
			want, _ := owner.Applied(shard)
			began := time.Now()
			then()
			for got, _ := follower.Applied(shard); got < want; got, _ = follower.Applied(shard) {
				time.Sleep(100 * time.Microsecond)
			}
			return time.Since(began).Truncate(time.Millisecond)
		}
		wait := func() {}
		if got := lag(1, wait); got != 0 {
			t.Errorf("not busy: got a lag of %v, want none", got)
		}
		stop := keepBusy(t, c)
		if got := max(lag(1, wait), lag(2, wait), lag(3, wait)); got == 0 || got > 20*time.Millisecond {
			t.Errorf("busy: got a lag of %v, want some, up to 20ms", got)
		}
		if got := lag(1, func() { follower.Refresh(1) }); got > 2*time.Millisecond {
			t.Errorf("busy, with a read: got a lag of %v, want none", got)
		}
		stop()
		if got := lag(1, wait); got > 20*time.Millisecond {
			t.Errorf("the last write: got a lag of %v, want at most 20ms", got)
		}
		time.Sleep(100 * time.Millisecond)
		if got := lag(1, wait); got != 0 {
			t.Errorf("no longer busy: got a lag of %v, want none", got)
		}
	})
}

// If all shards are equally slow, a distant caller's write still takes only one round trip.
func TestBusy_AllShardsSlow(t *testing.T) {
	const oneWay = 100 * time.Millisecond
	runOneOwner(t, func(t *testing.T, c *nodetest.Cluster, _ *harness.Gate) {
		c.Disk(0).Slow(30 * time.Millisecond)
		c.Delay(0, 1, oneWay, 0)
		const learning = 3 // The owner learns the pace in these rounds.
		for round := range 30 {
			began := time.Now()
			harness.Concurrently(30, func(k int) { harness.MustPut(t, c.Node(1).ShardAt(1+k%3), "k", "") })
			if took := time.Since(began); round >= learning && took >= 4*oneWay {
				t.Errorf("round %d: the writes took %v, want less than two round trips of %v", round, took, 2*oneWay)
			}
		}
	})
}
