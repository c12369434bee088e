package admin_test

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The search finds only the exact key, and does not wait for a stopped shard.
func TestClient_FindRecords(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		n, lost := c.Node(c.AwaitOwner(1)), c.AwaitOwner(2)
		harness.MustPut(t, n.ShardAt(1), "flags", "on")
		harness.MustPut(t, n.ShardAt(2), "flags/shop", "on")
		s := serve(t, n, tokens())
		expect := func(unavailable ...int) {
			t.Helper()
			page := must(s.FindRecords(harness.Within(t, time.Second), "flags"))
			if len(page.Items) != 1 || page.Items[0].Shard != 1 || !slices.Equal(page.Unavailable, unavailable) {
				t.Errorf("got %+v, want the record of shard 1, and the unavailable shards %v", page, unavailable)
			}
		}
		expect()
		c.Kill(lost)
		expect(2)
	})
}
