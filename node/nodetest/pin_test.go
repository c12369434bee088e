package nodetest_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// A pinned shard moves to its node and stays, fails over and returns, and is rebalanced when it is
// unpinned.
func TestCluster_PinOwner(t *testing.T) {
	three(t, nil, func(t *testing.T, c *nodetest.Cluster) {
		wantOwner := func(when string, want int) {
			t.Helper()
			c.AwaitSettled()
			if got := c.Owner(1); got != want {
				t.Fatalf("%s: got owner %d, want %d", when, got, want)
			}
		}
		c.AwaitSettled()
		preferred := c.Owner(1)
		pinned := (preferred + 1) % 3
		c.PinOwner(1, pinned)
		time.Sleep(10 * time.Second)
		wantOwner("pinned", pinned)
		c.Kill(pinned)
		c.AwaitOwner(1)
		c.Restart(pinned)
		wantOwner("after a restart", pinned)
		c.UnpinOwner(1)
		wantOwner("unpinned", preferred)
	})
}
