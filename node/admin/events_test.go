package admin_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node without a replica learns a shard's owner only when a page is loaded. Neither the timeline
// nor the graph may then claim that the owner has just changed.
func TestEvents_OwnerNoticedLate(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		wantNewest := func(s *site, verb string, wantLate bool) {
			t.Helper()
			s.want("GET ui/overview", "", 200, "")
			events := must(s.Events(t.Context()))
			i := slices.IndexFunc(events, func(e admin.Event) bool { return e.Kind == "owner" && slices.Contains(e.Shards, 1) })
			if i < 0 {
				t.Fatalf("got %+v, want an owner of shard 1", events)
			}
			if got := events[i].Text; !strings.Contains(got, verb) || strings.HasSuffix(got, " late)") != wantLate {
				t.Errorf("got %q, want %q, marked as late: %t", got, verb, wantLate)
			}
		}
		client := serve(t, c.Node(3), tokens())
		time.Sleep(30 * time.Second)
		wantNewest(client, "owns", true)

		owner := c.AwaitOwner(1)
		c.Kill(owner)
		time.Sleep(2 * time.Minute)
		wantNewest(serve(t, c.Node((owner+1)%3), tokens()), "took over", false)
		wantNewest(client, "took over", true)
		page := client.want("GET ui/overview", "", 200, "Changes of owner").body
		if strings.Contains(page, ": 1 change") || strings.Contains(page, ": 2 changes") {
			t.Error("the graph counts an old change of owner in the current minute")
		}

		// An open dashboard keeps asking, so it notices the next change in time.
		c.Restart(owner)
		time.Sleep(30 * time.Second)
		client.want("GET ui/overview", "", 200, "")
		c.Kill(c.AwaitOwner(1))
		time.Sleep(5 * time.Second)
		wantNewest(client, "took over", false)
	})
}
