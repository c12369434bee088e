package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// The API and the dashboard show a pool's workers, its load and the partitions that wait, and find
// the partition of a key.
func TestPools(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s, p := serve(t, n, tokens()), must(pool.Open(ctx, n, "<x-bad>", 4))
		// The goroutine stops with the test.
		go p.Own(ctx, &pool.OwnOptions{Max: 3, Load: &pool.LoadOptions{}}, func(_ context.Context, part *pool.Partition) error {
			part.AddLoad(float64(100 * part.Index()))
			return nil
		})
		time.Sleep(7 * time.Second)

		got := must(s.Pools(ctx)).Items[0]
		if got.Unassigned != 1 || got.Moving != 0 || got.Planner != n.Name() || got.Workers[0].Held != 3 ||
			got.Pending[0].Reason != "no_room" || got.Busiest[0].Partition != 2 || got.Busiest[0].Holder != n.Name() {
			t.Errorf("got %+v", got)
		}
		if all := must(s.Partitions(ctx, p.Name(), "")).Items; len(all) != 4 || all[0].Token == 0 {
			t.Errorf("got %+v, want 4 partitions with tokens", all)
		}
		if one := must(s.Partitions(ctx, p.Name(), "acme")).Items; len(one) != 1 || one[0].Partition != p.PartitionOf("acme") {
			t.Errorf("got %+v, want partition %d", one, p.PartitionOf("acme"))
		}
		s.want("GET v1/partitions?pool=other", "", 404, "no such pool")
		s.want("GET v1/partitions", "", 400, "required")
		if body := s.want("GET ui/pools", "", 200, "1 unassigned").body; strings.Contains(body, "<x-bad") || !strings.Contains(body, "no_room") {
			t.Errorf("the page does not escape the name, or lacks the reason:\n%s", body)
		}
	})
}
