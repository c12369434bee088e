package admin_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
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
		time.Sleep(time.Second) // The count includes the planner's brief lock.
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
		owner = c.Owner(1)
		if c.Node(owner) == n {
			s = serve(t, c.Node((owner+1)%3), tokens())
		}
		c.Kill(owner)
		time.Sleep(10 * time.Second)
		s.want("GET ui/overview", "", 200, fmt.Sprintf("%s: %d change", time.Now().UTC().Format("15:04"), moved))
	})
}

// The pages say why a run failed, why an instance is unhealthy, and why a node gets no work.
func TestDashboard_Reasons(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		// The goroutines stop with the test.
		go discovery.Register(ctx, c.Node(1), discovery.Service{Name: "api", Addr: ":80"}, &discovery.RegisterOptions{
			Check: func(context.Context) error { return errors.New("no <cache>") },
		})
		go cron.Run(ctx, c.Node(1), "billing", cron.Every(240*time.Hour), &cron.Options{Logger: slog.New(slog.DiscardHandler)},
			func(_ context.Context, j cron.Job) error {
				time.Sleep(time.Second)
				if j.Attempt == 1 {
					return errors.New("no <database>")
				}
				return nil
			})
		c.Await("the schedule is triggered", func() bool { return s.TriggerSchedule(ctx, "billing") == nil })
		time.Sleep(20 * time.Second)
		runs := must(s.ScheduleRuns(ctx, "billing"))
		if len(runs) != 2 || runs[0].Outcome != cron.OutcomeCompleted || runs[0].Node != "node-1" || runs[0].Took < 1 || runs[1].Attempt != 1 {
			t.Errorf("got %+v, want a completed run on node-1 after a failed one", runs)
		}
		s.want("GET ui/"+attribute(s.want("GET ui/cron", "", 200, "").body, "href", "schedule"), "", 200, "no &lt;database&gt;")
		s.want("GET ui/schedule?name=other", "", 404, "not found")
		s.want("GET ui/services", "", 200, "no &lt;cache&gt;")
		if got := must(s.UnhealthyInstances(ctx)).Items; len(got) != 1 || got[0].Name != "api" || got[0].Node != "node-1" {
			t.Errorf("got %+v, want the instance on node-1", got)
		}

		c.Disk(2).Low(true)
		time.Sleep(30 * time.Second)
		s.want("GET v1/status", "", 200, `"unfit":"full_disk"`)
		for _, page := range []string{"overview", "nodes"} {
			s.want("GET ui/"+page, "", 200, ">its disk is nearly full<")
		}
		s.want("GET ui/timeline", "", 200, "node-2 is unfit for work: its disk is nearly full")
	})
}
