//go:build integration

package records_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// While a disk is nearly full, its shards keep a tenth of their history. All replicas store the
// same history, so otherwise writes could stay blocked forever.
//
// See https://github.com/cockroachdb/cockroach/pull/32605.
func TestConfig_History_LowDisk(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Config: func(_ int, c *node.Config) { c.History = 1000 }}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		for k := range 300 {
			harness.MustPut(t, s, "k", fmt.Sprint(k))
		}
		watch := func() error {
			m := c.Mirror(s, "k", &node.WatchOptions{From: 1})
			defer m.Stop()
			time.Sleep(time.Second)
			return m.Err()
		}
		time.Sleep(harness.TrimDelay)
		if err := watch(); err != nil {
			t.Errorf("watch from the first change on while there is room: %v", err)
		}
		c.Disk(0).Low(true)
		time.Sleep(harness.TrimDelay + 2*time.Second) // the disk is looked at every second
		harness.WantErr(t, "watch from the first change on", watch(), node.ErrCompacted)
	})
}
