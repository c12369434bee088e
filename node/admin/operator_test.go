package admin_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// A pool appears on the overview and in the search for a key, and its partitions do not hide the
// service's own lock.
func TestDashboard_Pool(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s, tenants := serve(t, n, tokens()), must(pool.Open(ctx, n, "tenants", 128))
		go tenants.Own(ctx, nil, func(context.Context, *pool.Partition) error { return nil }) // stops with the test
		c.Await("the partitions are held", func() bool { return n.Stats().Holds > 128 })
		harness.MustLock(t, n.ShardAt(1), "zebra")

		if body := s.want("GET ui/locks", "", 200, ">zebra<").body; strings.Contains(body, "oarlock/pool") || !strings.Contains(body, "128 locks") {
			t.Error("the Locks page lists the partitions, or does not count them")
		}
		s.want("GET ui/locks?prefix=oarlock/", "", 200, "oarlock/pool/tenants/")
		if got := must(s.LockSummary(ctx)); got.Locks != 129 || len(got.Oldest) != 1 {
			t.Errorf("got %d locks, of which %d are listed as the oldest; want 129 and 1", got.Locks, len(got.Oldest))
		}
		if got := len(must(s.Locks(ctx, admin.Query{Limit: 1000})).Items); got != 129 {
			t.Errorf("the API lists %d locks, want all 129", got)
		}

		s.want("GET ui/overview", "", 200, ">tenants<")
		if strings.Contains(s.request(tokenFor(admin.PermStatus), "GET ui/overview", "").body, "tenants") {
			t.Error("the overview shows a pool to a sender that may see only status")
		}
		a := must(tenants.Plan(ctx)).For("zebra")
		for _, part := range []string{
			"<dt>Owner</dt><dd>node-0", fmt.Sprintf(`"Partition" class="num">%d<`, a.Partition),
			fmt.Sprintf("node-0<small>token %d<", a.Token), "held by node-0",
		} {
			s.want("GET ui/locate?key=zebra", "", 200, part)
		}
	})
}

// The graphs show the service's calls and a failover, and leave out the dashboard's own reads.
func TestDashboard_Graphs(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		n := c.Node((owner + 1) % 3)
		s := serve(t, n, tokens())
		for range 7 {
			harness.MustPut(t, n.ShardAt(1), "k", "v")
		}
		s.want("GET ui/keys", "", 200, "")
		s.want("GET ui/overview", "", 200, ": 7 calls, 0 failed<")
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
		moved := 1
		if c.Owner(0) == c.Owner(1) {
			moved++
		}
		if owner = c.Owner(1); c.Node(owner) == n {
			s = serve(t, c.Node((owner+1)%3), tokens())
		}
		c.Kill(owner)
		time.Sleep(10 * time.Second)
		s.want("GET ui/overview", "", 200, fmt.Sprintf("%s: %d change", time.Now().UTC().Format("15:04"), moved))
	})
}
