//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// If a node's lease expires during shutdown, it gives the shard away only after the old callback
// has returned, waiting at most a quarter of SessionTTL. Otherwise a second callback would overlap
// on another node.
func TestNode_Own_LapseDuringAShutdown(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(30 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		var s harness.SlowCallback
		var owns sync.WaitGroup
		defer owns.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, n := range c.Nodes() {
			owns.Go(func() { _ = n.Own(ctx, nil, s.Run) }) // stops with ctx, or with the node
		}
		time.Sleep(time.Second)
		i := c.AwaitOwner(1)
		var shut sync.WaitGroup
		shut.Go(func() { c.Shutdown(i) })
		time.Sleep(time.Second)
		c.StepClock(i, harness.OwnerLease)
		shut.Wait()
		time.Sleep(10 * time.Second)
		if now, most := s.Running.Load(), s.Peak.Load(); now != 1 || most != 1 || c.Owner(1) == i {
			t.Errorf("%d callbacks run, %d did at a time, node %d owns the shard; want one, one, and another than node %d", now, most, c.Owner(1), i)
		}
	})
}

// A shard that fits on no other node moves to the node with capacity soon after it recovers,
// however long its disk was stalled.
func TestOwnOptions_Max_AfterAHang(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		p := harness.NewOwnCounter()
		for i := range c.Len() {
			defer p.Own(t, c, i, 1)()
		}
		all := func() bool { return len(tokens(c, 3)) == 3 && len(waiting(c)) == 0 }
		c.Await("a place for each shard", all)
		sick := c.AwaitOwner(1)
		c.MayFail(sick)
		c.Disk(sick).Stall()
		harness.MustPut(t, c.Node(harness.Others(c, sick)[0]).ShardAt(1), "k", "v") // a hanging disk shows only when something is written
		time.Sleep(100 * time.Second)
		if all() {
			t.Error("no shard waits: the test tests nothing")
		}
		c.Disk(sick).Resume()
		time.Sleep(25 * time.Second)
		if left := waiting(c); len(left) > 0 {
			t.Errorf("shards %v still wait for a place, and node %d has one", left, sick)
		}
	})
}

// A callback that fails after running well for a while is restarted at once, however often it
// failed before.
func TestNode_Own_BackoffIsForgotten(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		var at time.Time // when the last run failed
		runs := 0
		err := c.Node(0).Own(ctx, nil, func(context.Context, node.Ownership) error {
			if pause := time.Since(at); runs > 0 && pause > 100*time.Millisecond {
				t.Errorf("it was run again after %v", pause)
			}
			runs++
			if runs == 10 {
				cancel()
			}
			time.Sleep(time.Minute)
			at = time.Now()
			return errors.New("fails")
		})
		harness.WantErr(t, "own", err, context.Canceled)
	})
}
