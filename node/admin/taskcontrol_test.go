package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// onlyTask waits for changes to take effect, and returns the set's only task.
func onlyTask(t *testing.T, s *site, state, holder string) admin.Task {
	t.Helper()
	time.Sleep(3 * time.Second)
	all := allTasks(t, s.Tasks, admin.Query{})
	if len(all) != 1 || all[0].State != state || holder != "" && all[0].Holder != holder {
		t.Fatalf("got %+v, want one task that is %s on %q", all, state, holder)
	}
	return all[0]
}

// A node that has not opened a set changes its tasks, through the API and the dashboard.
func TestTasks_Control(t *testing.T) {
	for _, perKey := range []bool{false, true} {
		t.Run(fmt.Sprint("PerKey=", perKey), func(t *testing.T) {
			harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
				const key, query = "a/\xff", "?set=tenants&key=a%2F%FF"
				s, ctx := serve(t, c.Node(1), tokens()), t.Context()
				s.want("PUT v1/task"+query, `""`, 404, "there is no task set")
				set := must(task.Open[string](ctx, c.Node(0), "tenants", &task.Options{PerKey: perKey}))
				go set.Run(ctx, enterState) // stops with the test
				s.want("GET ui/task"+query, "", 200, "Add to the set")
				for _, bad := range []string{"", "running", "{} {}", "\"\xff\""} {
					s.want("PUT v1/task"+query, bad, 400, "the value is not")
				}
				s.want("PUT v1/task"+query, strings.Repeat("1", 65<<10), 413, "at most")

				check(s.PutTask(ctx, "tenants", key, []byte(`"running"`)))
				first := onlyTask(t, s, "running", "node-0").Token
				s.want("POST ui/put-task"+query, `value=+"running"%0D%0A`, 303, "")
				if got := onlyTask(t, s, "running", "node-0").Token; got != first {
					t.Errorf("after an equal value: got token %v, want %v", got, first)
				}
				check(s.RestartTask(ctx, "tenants", key))
				if got := onlyTask(t, s, "running", "node-0").Token; got <= first {
					t.Errorf("after a restart: got token %v, want more than %v", got, first)
				}

				check(s.PauseTask(ctx, "tenants", key))
				check(set.Put(ctx, key, "\x7f"))
				onlyTask(t, s, "paused", "")
				s.want("GET v1/task-sets", "", 200, `"paused":1`)
				s.want("GET ui/task-set?set=tenants", "", 200, ">Resume</a>")
				s.want("GET ui/task"+query, "", 200, `>&#34;\u007f&#34;</textarea>`)
				check(s.ResumeTask(ctx, "tenants", key))
				onlyTask(t, s, "finished", "node-0")

				check(s.DeleteTask(ctx, "tenants", key))
				s.want("GET v1/events", "", 200, "ran delete-task")
				for _, route := range []string{"DELETE v1/task", "POST v1/pause-task", "POST v1/resume-task", "POST v1/restart-task"} {
					s.want(route+query, "", 404, "not in the set")
				}
			})
		})
	}
}

// Pages merge the keys of the set with those that run on demand, and show each key once.
func TestTasks_OnDemand(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		set := must(task.Open[string](ctx, c.Node(0), "tenants", &task.Options{OnDemand: true}))
		go set.Run(ctx, func(_ context.Context, t *task.Task[string]) error { // stops with the test
			t.Serve(http.NotFoundHandler())
			return nil
		})
		var want, got []string
		for i := range 20 {
			key, onDemand := fmt.Sprint(10+i), i%3 != 0
			want = append(want, fmt.Sprint(key, onDemand))
			if !onDemand {
				check(set.Put(ctx, key, ""))
			}
			set.Forward(func(*http.Request) string { return key }).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		}
		for _, x := range allTasks(t, s.Tasks, admin.Query{}) {
			got = append(got, fmt.Sprint(string(x.Key), x.OnDemand))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		s.want("GET v1/task-sets", "", 200, `"tasks":20,"held":20`)
		s.want("GET ui/locate?key=11", "", 200, "in set tenants")
	})
}

// A run that does not stop is listed on its former holder, until an operator restarts its key.
func TestTasks_FormerHolder(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		run := func(i int, until context.Context) {
			workers := must(pool.Open(ctx, c.Node(i), "workers", 1))
			set := must(task.Open[int](ctx, c.Node(i), "tenants", &task.Options{Pool: workers}))
			go set.Run(until, func(context.Context, *task.Task[int]) error { <-ctx.Done(); return nil }) // stops with the test
		}
		first, stopFirst := context.WithCancel(ctx)
		run(1, first)
		check(s.PutTask(ctx, "tenants", "stuck", []byte("0")))
		onlyTask(t, s, "running", "node-1")
		run(0, ctx)
		stopFirst()
		time.Sleep(30 * time.Second)
		onlyTask(t, s, "stopping", "node-1")
		s.want("GET v1/task-sets", "", 200, `"tasks":1,"held":1,"failing":1`)
		s.want("GET v1/tasks?set=tenants&failing=true", "", 200, `"holder":"node-1"`)
		check(s.RestartTask(ctx, "tenants", "stuck"))
		onlyTask(t, s, "running", "node-0")
	})
}
