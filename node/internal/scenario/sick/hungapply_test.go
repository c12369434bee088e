//go:build integration

package sick_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A replica whose state machine hangs does not hold up a failover, wherever it is in the shard map.
func TestFailover_BesideHungApply(t *testing.T) {
	for name, x := range map[string]struct {
		writes, longerLog bool
		wantWithin        time.Duration
	}{
		"EqualLogs": {writes: true, wantWithin: 900 * ms},
		// Only the hung replica can win the election, and it must then pass the leadership on.
		"LongerLog": {writes: true, longerLog: true, wantWithin: 2 * sec},
		// The first entry that hangs is the replica's own claim, whose lease the successor waits out.
		"HangsAtClaim": {wantWithin: 3 * sec},
	} {
		for offset := 1; offset <= 2; offset++ {
			t.Run(fmt.Sprint(name, offset), func(t *testing.T) {
				harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
					time.Sleep(3 * sec)
					first := c.AwaitOwner(1)
					hung, healthy := (first+offset)%3, (first+3-offset)%3
					resume := make(chan struct{})
					defer close(resume)
					harness.Inspect(c.Node(hung)).OnApply(1, func() { <-resume })
					if x.longerLog {
						c.Drop(first, healthy)
					}
					if x.writes {
						harness.MustPut(t, c.Node(first).ShardAt(1), "key", "value")
					}
					time.Sleep(200 * ms)
					began := time.Now()
					c.Kill(first)
					c.AwaitOwnedBy(1, healthy)
					if took := time.Since(began); took > x.wantWithin {
						t.Errorf("got a failover of %v, want at most %v", took, x.wantWithin)
					}
				})
			})
		}
	}
}
