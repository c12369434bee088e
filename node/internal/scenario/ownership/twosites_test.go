//go:build integration

package ownership_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// forEachDistance runs test with each round trip, which is given in milliseconds. The nodes have a secret, because
// an encrypted connection needs the most round trips.
func forEachDistance(t *testing.T, nodes int, distances []time.Duration, test func(t *testing.T, c *nodetest.Cluster, roundTrip time.Duration)) {
	for _, ms := range distances {
		roundTrip := ms * time.Millisecond
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			opts := &nodetest.Options{Replicas: nodes, Secret: []byte("the secret of a cluster in two distant sites")}
			harness.Run(t, nodes, opts, func(t *testing.T, c *nodetest.Cluster) { test(t, c, roundTrip) })
		})
	}
}

// moveAway puts some nodes into a second site.
func moveAway(c *nodetest.Cluster, roundTrip time.Duration, distant ...int) {
	for _, i := range distant {
		for _, k := range harness.Others(c, distant...) {
			c.Delay(i, k, roundTrip/2, time.Millisecond)
		}
	}
}

// wantWork calls Own on the workers, and checks that a callback begins soon.
func wantWork(t *testing.T, c *nodetest.Cluster, roundTrip time.Duration, workers ...int) {
	t.Helper()
	limit := 10*time.Second + 12*roundTrip
	ctx, begin := context.WithCancel(harness.Within(t, 90*time.Second))
	defer begin()
	began := time.Now()
	harness.Concurrently(len(workers), func(k int) {
		_ = c.Node(workers[k]).Own(ctx, nil, func(context.Context, node.Ownership) error {
			begin()
			return nil
		})
	})
	if took := time.Since(began); took > limit {
		t.Errorf("got no work for %v, want at most %v; node %d is the owner", took, limit, c.Owner(1))
	}
}

// An owner that is far from its quorum passes its shard to the workers.
func TestTwoSites_DistantOwner(t *testing.T) {
	forEachDistance(t, 5, []time.Duration{220, 270, 400, 1500}, func(t *testing.T, c *nodetest.Cluster, roundTrip time.Duration) {
		c.PinOwner(1, 3)
		moveAway(c, roundTrip, 3, 4)
		time.Sleep(10 * time.Second)
		c.UnpinOwner(1)
		wantWork(t, c, roundTrip, 0, 1, 2)
	})
}

// An owner passes its shard to workers that are far from the quorum.
func TestTwoSites_DistantWorkers(t *testing.T) {
	forEachDistance(t, 5, []time.Duration{270}, func(t *testing.T, c *nodetest.Cluster, roundTrip time.Duration) {
		c.PinOwner(1, 0)
		moveAway(c, roundTrip, 3, 4)
		time.Sleep(10 * time.Second)
		c.UnpinOwner(1)
		wantWork(t, c, roundTrip, 3, 4)
	})
}

// A shard does not move to workers that are too far from the quorum to keep a lease.
func TestTwoSites_WorkersTooFarForLease(t *testing.T) {
	forEachDistance(t, 5, []time.Duration{450}, func(t *testing.T, c *nodetest.Cluster, roundTrip time.Duration) {
		c.PinOwner(1, 0)
		moveAway(c, roundTrip, 3, 4)
		time.Sleep(10 * time.Second)
		c.UnpinOwner(1)
		for _, i := range []int{3, 4} {
			// Stops with the test.
			go c.Node(i).Own(t.Context(), nil, func(ctx context.Context, _ node.Ownership) error {
				<-ctx.Done()
				return nil
			})
		}
		const seconds = 20
		ownerless := 0
		for range seconds {
			time.Sleep(time.Second)
			if c.Owner(1) < 0 {
				ownerless++
			}
		}
		if ownerless > 1 { // A move between the near nodes may coincide with one sample.
			t.Errorf("got no owner in %d of %d samples, want at most 1", ownerless, seconds)
		}
	})
}

// A drain moves a replica to a distant node, and then removes the old replica.
func TestTwoSites_ChangeOfMembers(t *testing.T) {
	forEachDistance(t, 3, []time.Duration{400, 1500}, func(t *testing.T, c *nodetest.Cluster, roundTrip time.Duration) {
		distant := c.Add(nil)
		c.AwaitReady()
		moveAway(c, roundTrip, distant)
		harness.WantErr(t, "drain", c.Node(0).Drain(harness.Within(t, 3*time.Minute)), nil)
		if got := c.Replicas(1); !slices.Equal(got, []int{1, 2, distant}) {
			t.Errorf("got replicas on the nodes %v, want them on all but node 0", got)
		}
	})
}
