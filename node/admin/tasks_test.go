package admin_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// openTasks opens the set "tenants", in a pool unless poolName is empty.
func openTasks(t *testing.T, n *node.Node, poolName string) *task.Set[string] {
	var o task.Options
	if poolName != "" {
		o.Pool = must(pool.Open(t.Context(), n, poolName, 4))
	}
	return must(task.Open[string](t.Context(), n, "tenants", &o))
}

// enterState is a task that enters the state that its value names.
func enterState(ctx context.Context, t *task.Task[string]) error {
	switch t.Value {
	case "retrying":
		return errors.New("<no database>")
	case "running":
		<-ctx.Done()
	}
	return nil
}

// allTasks reads the set "tenants" in pages of two.
func allTasks(t *testing.T, get func(context.Context, string, admin.Query) (admin.Page[admin.Task], error), q admin.Query) (all []admin.Task) {
	for q.Limit = 2; ; {
		page := must(get(t.Context(), "tenants", q))
		all, q.Cursor = append(all, page.Items...), page.Next
		if q.Cursor == "" {
			return all
		}
	}
}

// A node that has not opened a set lists its tasks with their holders and errors. The tasks run again
// after a restore.
func TestTasks(t *testing.T) {
	states := map[string]string{"acme/eu": "running", "globex": "finished"}
	for i := range 7 {
		states[fmt.Sprint("bad\xff", i)] = "retrying"
	}
	for _, poolName := range []string{"", "workers"} {
		t.Run("Pool="+poolName, func(t *testing.T) {
			harness.Run(t, 2, &nodetest.Options{Shards: 2, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
				s, ctx := serve(t, c.Node(1), tokens()), t.Context()
				wantSet := func(held, failing int) {
					t.Helper()
					want := []admin.TaskSet{{Name: "tenants", Pool: poolName, Tasks: len(states), Held: held, Failing: failing}}
					if diff := cmp.Diff(want, must(s.TaskSets(ctx))); diff != "" {
						t.Errorf("sets (-want +got):\n%s", diff)
					}
				}
				s.want("GET ui/tasks", "", 200, "no task sets")
				set := openTasks(t, c.Node(0), poolName)
				check(set.Replace(ctx, states))
				time.Sleep(time.Second)
				wantSet(0, 0)
				if got := allTasks(t, s.Tasks, admin.Query{Prefix: "acme"}); len(got) != 1 || got[0].State != "waiting" || got[0].Holder != "" {
					t.Errorf("before Run: got %+v, want one waiting task without a holder", got)
				}

				go set.Run(ctx, enterState) // stops with the node
				time.Sleep(45 * time.Second)
				wantSet(9, 7)
				checkTaskListings(t, s, states)

				var backup bytes.Buffer
				must(c.Node(0).Backup(ctx, &backup, nil))
				c.Close(1)
				c.Close(0)
				c.Restore(0, bytes.NewReader(backup.Bytes()))
				c.Restart(0)
				c.AwaitReady()
				go openTasks(t, c.Node(0), poolName).Run(ctx, enterState) // stops with the test
				time.Sleep(20 * time.Second)
				s = serve(t, c.Node(0), tokens())
				wantSet(9, 0)
			})
		})
	}
}

func checkTaskListings(t *testing.T, s *site, states map[string]string) {
	all := allTasks(t, s.Tasks, admin.Query{})
	if len(all) != len(states) {
		t.Errorf("got %d tasks, want %d", len(all), len(states))
	}
	for _, got := range all {
		want := states[string(got.Key)]
		if got.State != want || got.Holder != "node-0" || got.Token == 0 {
			t.Errorf("got %+v, want %s on node-0 with a token", got, want)
		}
		if fails := want == "retrying"; got.Failing != fails || (got.LastError != nil) != fails {
			t.Errorf("got %+v, want an error only if the task fails", got)
		}
	}
	for _, q := range []admin.Query{{}, {Prefix: "bad\xff3"}, {Where: admin.Where{Shard: 2}}} {
		var got, want []admin.Text
		for _, x := range allTasks(t, s.FailingTasks, q) {
			got = append(got, x.Key)
		}
		for _, x := range allTasks(t, s.Tasks, q) {
			if x.Failing {
				want = append(want, x.Key)
			}
		}
		if len(want) == 0 || !cmp.Equal(got, want) {
			t.Errorf("failing tasks for %+v: got %q, want %q", q, got, want)
		}
	}
	s.want("GET v1/status", "", 200, "keeps failing for key")
	s.want("GET ui/tasks", "", 200, "7 failing")
	s.want("GET ui/overview", "", 200, `href="task-set?failing=true&amp;set=tenants">7 failing`)
	s.want("GET ui/task-set?set=tenants", "", 200, "<body data-refresh>")
	s.want("GET ui/task-set?set=tenants&failing=true", "", 200, "&lt;no database&gt;")
	s.want("GET ui/locate?key=acme/eu", "", 200, "in set tenants, running on node-0")
	s.want("GET v1/tasks?set=other", "", 404, "there is no task set")
	s.want("GET v1/tasks?set=tenants&failing=true&shard=9", "", 400, "shard")
	s.want("GET v1/tasks", "", 400, "required")
}

// A holder that does not answer makes its tasks unknown and the counts incomplete.
func TestTasks_SilentHolder(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1, Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		s, set := serve(t, c.Node(0), tokens()), openTasks(t, c.Node(1), "workers")
		check(set.Put(t.Context(), "acme", "running"))
		go set.Run(t.Context(), enterState) // stops with the test
		time.Sleep(5 * time.Second)
		c.Isolate(1)
		if got := allTasks(t, s.Tasks, admin.Query{}); got[0].State != "unknown" || got[0].Holder != "node-1" {
			t.Errorf("got %+v, want an unknown state on node-1", got)
		}
		s.want("GET v1/task-sets", "", 200, `"unavailable":[1]`)
		s.want("GET v1/tasks?set=tenants&failing=true", "", 200, `"unavailable":[1]`)
	})
}

// The page of keys leaves the library's records out unless it is asked for them.
func TestDashboard_LibraryKeys(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, keys := serve(t, c.Node(0), tokens()), []string{"a", "oarlock.", "oarlock/x", "oarlock0", "z"}
		for _, key := range keys {
			harness.MustPut(t, c.Node(0).ShardAt(1), key, "v")
		}
		for query, want := range map[string]string{
			"":                     "a oarlock. oarlock0 z",
			"prefix=oar":           "oarlock. oarlock0",
			"prefix=oarlock/":      "oarlock/x",
			"library=true":         "a oarlock. oarlock/x oarlock0 z",
			"limit=2&cursor=1.YQ":  "oarlock. oarlock0", // after "a"
			"cursor=1.b2FybG9jazA": "z",                 // after "oarlock0"
		} {
			body := s.want("GET ui/keys?"+query, "", 200, "").body
			var got []string
			for _, key := range keys {
				if strings.Contains(body, ">"+key+"</a>") {
					got = append(got, key)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("query %q: got %q, want %s", query, got, want)
			}
		}
	})
}
