//go:build integration

package ownership_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// handOverKinds prepares a cluster under harness.OwnerRenews for each way to release shard 1.
var handOverKinds = map[string]func(*testing.T, *nodetest.Cluster){
	"Notice": func(*testing.T, *nodetest.Cluster) {},
	"Entry":  releaseByEntry,
}

// releaseByEntry opens a session that outlasts the test. Under harness.OwnerRenews, its checkpoint makes
// the owner of shard 1 log its release.
func releaseByEntry(t *testing.T, c *nodetest.Cluster) {
	t.Helper()
	holder := harness.Others(c, c.AwaitOwner(1))[0]
	if _, err := c.Node(holder).ShardAt(1).Session(t.Context(), 10*time.Minute); err != nil {
		t.Fatal(err)
	}
}

// timeShutdown calls prepare, shuts the owner of shard 1 down, and returns the time until the shard
// has another owner.
func timeShutdown(t *testing.T, c *nodetest.Cluster, prepare func(owner int)) time.Duration {
	t.Helper()
	var stopped sync.WaitGroup
	defer stopped.Wait()
	return failover(c, func(owner int) {
		prepare(owner)
		stopped.Go(func() { _ = c.Node(owner).Shutdown(t.Context()) }) // The new owner is what counts.
	})
}

// A handover by notice takes four syncs in a row: the candidate's term, a vote, the leader's first
// entry and the claim.
func TestHandOver_Syncs(t *testing.T) {
	const syncTime = 50 * time.Millisecond
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		alone := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return !n.Status().Shards[0].Owned })
		c.PinOwner(1, alone)
		c.AwaitOwnedBy(1, alone)
		took := timeShutdown(t, c, func(int) {
			c.UnpinOwner(1)
			for i := range c.Len() {
				c.Disk(i).Slow(syncTime)
			}
		})
		if took >= 5*syncTime {
			t.Errorf("the handover took %v, want four syncs of %v", took, syncTime)
		}
	})
}

// A successor keeps its first lease even if the lease has time for only one confirmation.
func TestHandOver_FirstLeaseAtLongRoundTrips(t *testing.T) {
	const roundTrip = 245 * time.Millisecond // The claim takes two, and the lease covers three.
	for kind, prepare := range handOverKinds {
		t.Run(kind, func(t *testing.T) {
			fixed := func(_ int, c *node.Config) { c.MaxOwnerLease = harness.OwnerLease }
			harness.Run(t, 3, &nodetest.Options{Config: fixed, Env: harness.OwnerRenews}, func(t *testing.T, c *nodetest.Cluster) {
				prepare(t, c)
				old := c.AwaitOwner(1)
				for i := range c.Len() {
					for _, k := range harness.Others(c, i) {
						c.Delay(i, k, roundTrip/2, 0)
					}
				}
				timeShutdown(t, c, func(owner int) { old = owner })
				time.Sleep(2 * harness.OwnerLease)
				for _, i := range harness.Others(c, old) {
					if n := c.Node(i).Stats().OwnershipsLapsed; n > 0 {
						t.Errorf("node %d: %d leases expired, want none", i, n)
					}
				}
			})
		})
	}
}

// A notice covers only its own token. A node that once had a notice still waits for the lease of a
// later owner.
func TestHandOver_NoticeIsNotReused(t *testing.T) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		for _, i := range []int{0, 1, 0} {
			h.PinOwner(1, i)
			h.AwaitOwnedBy(1, i)
		}
		h.UnpinOwner(1)
		time.Sleep(electionTimeout / 10)
		o := h.MustOwn(0)
		h.Transfer(0, 1)
		h.Isolate(0)
		h.Await("the next owner", func() bool {
			_, owns := h.Node(1).ShardAt(1).Owned()
			return owns
		})
		harness.WantErr(t, "the former ownership", o.Check(), node.ErrLost)
	})
}
