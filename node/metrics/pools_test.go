package metrics

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// A pool is reported before it has workers, and then by its planner.
func TestCollector_Pools(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		scrape := collect(t, c.Node(0))
		p, err := pool.Open(t.Context(), c.Node(0), "mail", 4)
		if err != nil {
			t.Fatal(err)
		}
		scrape().want(t, series{"pool_partitions{mail,unassigned}": 4, "pool_workers{mail,active}": 0, "source_up{pools}": 1})
		// The goroutine stops with the test.
		go p.Own(t.Context(), &pool.OwnOptions{Max: 3, Load: &pool.LoadOptions{}}, func(_ context.Context, part *pool.Partition) error {
			part.AddLoad(50)
			return nil
		})
		time.Sleep(7 * time.Second)
		got := scrape()
		got.want(t, series{"pool_partitions{mail,held}": 3, "pool_partitions{mail,unassigned}": 1, "pool_partitions{mail,moving}": 0, "pool_workers{mail,active}": 1})
		got.between(t, "pool_load{mail}", 29, 32)
	})
	if total, ratio := poolLoad([]pool.Worker{{Weight: 1, Load: 30}, {Weight: 3, Load: 30}}); total != 60 || ratio != 2 {
		t.Errorf("got a load of %v and an imbalance of %v, want 60 and 2", total, ratio)
	}
}
