//go:build integration

package records_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A change that arrives between a watch's empty poll and its wait still wakes it. No watch is left
// behind when the writes stop.
func TestWatch_ChangeDuringALook(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		ctx := harness.Within(t, time.Hour)
		var told [40]atomic.Uint64
		var wg sync.WaitGroup
		for i := range told {
			wg.Go(func() { // stops when the last revision is told
				for e, err := range s.Watch(ctx, "k", &node.WatchOptions{From: 1}) {
					if err != nil {
						t.Errorf("watch %d: %v", i, err)
						return
					}
					told[i].Store(uint64(e.Revision))
					if string(e.Record.Value) == "last" {
						return
					}
				}
			})
		}
		for round := range harness.Scale(150, 5000) {
			var last node.Revision
			for n := range 1 + round%4 {
				last = harness.MustPut(t, s, "k", fmt.Sprint(n))
			}
			time.Sleep(100 * time.Millisecond)
			for i := range told {
				if got := told[i].Load(); got != uint64(last) {
					t.Errorf("round %d: watch %d was told up to %d, want %d", round, i, got, last)
				}
			}
		}
		harness.MustPut(t, s, "k", "last")
		wg.Wait()
	})
}

// Progress on a quiet prefix arrives about every 5 s, even if the serving replica always lags a
// little behind a busy owner.
//
// See https://github.com/etcd-io/etcd/issues/15220.
func TestWatch_ProgressFromLaggingReplica(t *testing.T) {
	zones := []string{"a", "b", "c"}
	harness.Run(t, 3, &nodetest.Options{Config: func(i int, c *node.Config) { c.Zone = zones[i%3] }}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		source := harness.Others(c, owner)[0]
		zones = append(zones[source:], zones[:source]...) // the next node is in its zone
		remote := c.Add(nil)
		c.AwaitReady()
		c.Delay(owner, source, 100*time.Millisecond, 0)
		m := c.Mirror(c.Node(remote).ShardAt(1), "quiet", &node.WatchOptions{Progress: true})
		time.Sleep(2 * time.Second)
		for n := range 600 {
			harness.MustPut(t, c.Node(owner).ShardAt(1), "busy", fmt.Sprint(n))
			time.Sleep(50 * time.Millisecond)
		}
		if got := len(m.Progress()); got < 5 {
			t.Errorf("got %d marks in 30 s, want one each 5 s", got)
		}
	})
}
