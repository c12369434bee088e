package admin_test

import (
	"fmt"
	"slices"
	"strings"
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

// The dashboard finds a record and a lock under any shard key. It offers a second record of that name only
// in a shard that the operator has chosen.
func TestDashboard_FindsInAllShards(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		s, own := serve(t, n, tokens()), n.Shard("paid/acme").ID()
		other := n.ShardAt(3 - own)
		harness.MustPut(t, other, "paid/acme", "yes")
		harness.MustLock(t, other, "paid/acme")
		harness.MustLock(t, n.ShardAt(own), "paid/acme/2")
		page := s.want("GET ui/locate?key=paid/acme", "", 200, fmt.Sprintf("in shard %d, at revision", other.ID())).body
		if !strings.Contains(page, fmt.Sprintf("in shard %d, held by node-0", other.ID())) || strings.Count(page, "held by") != 1 {
			t.Errorf("got %s, want only the lock in shard %d", page, other.ID())
		}
		s.want("GET ui/locate?key=paid", "", 200, "none in any shard")
		if page := s.want("GET ui/record?key=paid/acme", "", 200, fmt.Sprintf(">shard %d</a>", other.ID())).body; strings.Contains(page, "Create") {
			t.Error("the page offers to create the record in the wrong shard")
		}
		s.want(fmt.Sprint("GET ui/record?key=paid/acme&shard=", own), "", 200, fmt.Sprint("Create in shard ", own))
	})
}
