//go:build integration

package records_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Many watches of one prefix share their reads. Each still gets every change once, in order and with
// values of its own, however slow the others are and wherever it starts.
func TestWatch_CrowdSharesReads(t *testing.T) {
	const watches, writes = 100, 40
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, there := c.Node(harness.AddClient(c)), c.Node(c.AwaitOwner(1)).ShardAt(1)
		first := harness.MustPut(t, there, "k", "0")
		var wg sync.WaitGroup
		for i := range watches {
			wg.Go(func() { // stops after the last write
				want := 0
				if i%10 == 1 { // Start late, in the middle of what others have read.
					time.Sleep(300 * time.Millisecond)
					want = i / 10
				}
				for e, err := range n.ShardAt(1).Watch(harness.Within(t, time.Minute), "k", &node.WatchOptions{From: first + node.Revision(want)}) {
					if err != nil || string(e.Record.Value) != fmt.Sprint(want) || want > 0 && string(e.Prev.Value) != fmt.Sprint(want-1) {
						t.Errorf("watch %d: got %q after %q, error %v, want %d", i, e.Record.Value, e.Prev.Value, err, want)
						return
					}
					clear(e.Record.Value)
					clear(e.Prev.Value)
					want++
					if want > writes {
						return
					}
					if i%10 == 0 {
						time.Sleep(50 * time.Millisecond)
					}
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		before := n.Stats().RequestsSent
		for k := range writes {
			harness.MustPut(t, there, "k", fmt.Sprint(k+1))
			time.Sleep(20 * time.Millisecond)
		}
		wg.Wait()
		if got := n.Stats().RequestsSent - before; got > 5*writes {
			t.Errorf("%d watches of %d changes sent %d requests, want %d at most", watches, writes, got, 5*writes)
		}
	})
}

// A crowd that has more events than its share of the processors allows falls behind, and catches up
// later. Meanwhile a lone watch is not delayed.
func TestWatch_CrowdIsPaced(t *testing.T) {
	const changes = 1000
	watches := min(100*runtime.GOMAXPROCS(0), 2000)
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		from := harness.MustPut(t, s, "first", "") + 1
		var crowd, lone atomic.Int64
		var wg sync.WaitGroup
		watch := func(prefix string, events *atomic.Int64) {
			wg.Go(func() { // stops after the last change
				seen := 0
				for _, err := range s.Watch(harness.Within(t, time.Minute), prefix, &node.WatchOptions{From: from}) {
					harness.WantErr(t, "watch", err, nil)
					events.Add(1)
					if seen+1 == changes {
						return
					}
					seen++
				}
			})
		}
		for range watches {
			watch("k", &crowd)
		}
		watch("k0", &lone)
		time.Sleep(time.Second)
		harness.PutMany(t, s, changes, "v")
		for lone.Load() < changes && !t.Failed() {
			time.Sleep(100 * time.Microsecond)
		}
		if got, all := crowd.Load(), int64(watches*changes); got == all {
			t.Errorf("the crowd had all %d events as soon as the lone watch had its own", all)
		}
		wg.Wait()
	})
}
