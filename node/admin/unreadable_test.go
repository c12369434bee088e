//go:build integration

package admin_test

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// readingPages has an address for each page that reads from shards.
func readingPages() []string {
	return strings.Fields(`locks jobs tasks task-set?set=s task?set=s&key=k pools entities entity-keys?kind=a entity?kind=a&key=k
		loops loop?name=n cron schedule?name=n services keys record?key=k locate?key=k why?key=k`)
}

// During an outage, every page answers within seconds, begins with the cause and the next step, and does not
// claim that something is empty.
func TestDashboard_Outage(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		must(c.Node(0).Backup(t.Context(), io.Discard, nil))
		c.Kill(1)
		c.Kill(2)
		time.Sleep(20 * time.Second)
		for _, address := range append(readingPages(), "overview", "nodes", "shards", "timeline") {
			began := time.Now()
			_, page, _ := strings.Cut(s.request(rootToken, "GET ui/"+address, "").body, "<main")
			if took := time.Since(began); took > 6*time.Second {
				t.Errorf("%s: got an answer after %v, want it within 6 s", address, took)
			}
			top, _, _ := strings.Cut(page, "<h1")
			if !strings.Contains(top, "Nodes node-1 and node-2 are down.") || !strings.Contains(top, "Start or reconnect") {
				t.Errorf("%s: got %s, want the cause and the next step first", address, top)
			}
			for _, claim := range []string{"None is known", "is recorded", "There is no such", "There are no", "No such", "none in any"} {
				if strings.Contains(page, claim) {
					t.Errorf("%s: got %q, want no claim about what cannot be read", address, claim)
				}
			}
		}
		s.wantOverview([]string{"<h2>Loops", "The time cannot be read now"}, nil)
		if got, want := must(s.Status(t.Context())).Unread, (admin.Unread{LastBackup: true, LastVerified: true, Upgrade: true, Loops: true}); got != want {
			t.Errorf("got %+v as unread, want %+v", got, want)
		}
	})
}

// A list without items is not called empty while one of its shards has stopped. A key that may be in that
// shard is not offered for creation.
func TestDashboard_PartialOutage(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2, Replicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		survivor := c.AwaitOwner(2)
		n := c.Node(survivor)
		s := serve(t, n, tokens())
		c.Kill(1 - survivor)
		time.Sleep(20 * time.Second)
		for _, page := range []string{"locks", "keys", "jobs"} {
			s.want("GET ui/"+page, "", 200, "Nothing was found in the part that could be read.")
		}
		key := "k"
		for n.Shard(key).ID() != 2 {
			key += "k"
		}
		if page := s.want("GET ui/record?key="+key, "", 200, "It may be in shard 1").body; strings.Contains(page, "Create") {
			t.Error("the page offers to create a record that may exist in another shard")
		}
	})
}

// Right after the second node has failed, the status counts all shards as stopped, including those whose owner
// still had a lease. It does not advise a new node.
func TestDashboard_SecondFailure(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 6}, func(t *testing.T, c *nodetest.Cluster) {
		c.Kill(2)
		time.Sleep(30 * time.Second)
		var sites []*site // Each has its own cache.
		for range 8 {
			sites = append(sites, serve(t, c.Node(0), tokens()))
		}
		if owned := must(serve(t, c.Node(0), tokens()).Members(t.Context()))[0].Owned; owned == 0 || owned == 7 {
			t.Fatalf("the first node owns %d shards, want only some", owned)
		}
		c.Kill(1)
		done := make(chan admin.Status)
		for i, s := range sites {
			time.AfterFunc(time.Duration(i)*200*time.Millisecond, func() { done <- must(s.Status(t.Context())) }) // stops with the loop below
		}
		for range sites {
			got := <-done
			if got.ShardsWithoutOwner != 6 || slices.ContainsFunc(slices.Concat(got.Problems, got.Warnings), func(w string) bool { return strings.Contains(w, "add a node") }) {
				t.Errorf("got %d shards without an owner and %q, want 6 and no advice to add a node", got.ShardsWithoutOwner, got.Warnings)
			}
		}
	})
}

// A page whose reads an outage has delayed shows that outage, and not the verdict from before the reads.
func TestDashboard_OutageDuringReads(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		c.PinOwner(1, 1)
		for i := range c.Len() {
			c.Delay(0, i, 20*time.Millisecond, 0)
		}
		s := serve(t, n, tokens())
		if got := must(s.Status(ctx)).Verdict; got != node.VerdictHealthy { // The handler reuses this verdict.
			t.Fatalf("got %s, want a healthy cluster", got)
		}
		c.Kill(1)
		c.Kill(2)
		s.want("GET ui/keys", "", 503, "All shards have stopped")
	})
}
