package discovery_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

func get(n *node.Node, target string) (status int, body string) {
	w := httptest.NewRecorder()
	discovery.Handler(n).ServeHTTP(w, httptest.NewRequest("GET", target, nil))
	return w.Code, strings.TrimSpace(w.Body.String())
}

// The answers are part of the API, so this test compares their exact text.
func TestHandler_Answers(t *testing.T) {
	o := &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) { c.Name, c.Zone = "n1", "east" }}
	withCluster(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		want := func(target, want string) {
			t.Helper()
			want = strings.ReplaceAll(want, "UUID", n.ID())
			if status, got := get(n, target); status != http.StatusOK || got != want {
				t.Errorf("%s:\ngot  %d %s\nwant 200 %s", target, status, got, want)
			}
		}
		atRevision := func(writes node.Revision) string {
			return fmt.Sprintf(`{"revision":%d,"revision_str":"%[1]d",`, baseRevision(t, n)+writes)
		}
		want("/services", `{"services":[]}`)
		want("/services/orders", atRevision(0)+`"instances":[]}`)
		want("/prometheus", `[]`)

		other := "a"
		for n.Shard(other).ID() == n.Shard("orders").ID() {
			other += "a"
		}
		tags := map[string]string{"app.version": "2"}
		register(t, n, discovery.Service{Name: "orders", Addr: "a:80", Tags: tags, Weight: 3}, nil)
		register(t, n, discovery.Service{Name: other, Addr: "b:80"}, nil)
		time.Sleep(time.Second)

		const (
			instance = `{"name":"orders","addr":"a:80","tags":{"app.version":"2"},"weight":3,` +
				`"node":"n1","node_id":"UUID","zone":"east"}`
			target = `{"targets":["a:80"],"labels":{"__meta_oarlock_node":"n1","__meta_oarlock_node_id":"UUID",` +
				`"__meta_oarlock_service":"orders","__meta_oarlock_tag_app_version":"2",` +
				`"__meta_oarlock_weight":"3","__meta_oarlock_zone":"east"}}`
		)
		want("/services", `{"services":["`+other+`","orders"]}`)
		want("/services/orders", atRevision(1)+`"instances":[`+instance+`]}`)
		want("/services/orders?tag=app.version=2", atRevision(1)+`"instances":[`+instance+`]}`)
		want("/services/orders?tag=app.version=1", atRevision(1)+`"instances":[]}`)
		want("/prometheus?service=orders&service=orders&service=none", `[`+target+`]`)
		want("/prometheus?tag=app.version%3D2", `[`+target+`]`)
		if _, got := get(n, "/prometheus"); strings.Count(got, "targets") != 2 {
			t.Errorf("got %s, want the instances of both shards", got)
		}
	})
}

// A long poll ends at a change of its service or after its wait, on any node. A revision that is
// outdated or unknown is answered at once.
func TestHandler_LongPoll(t *testing.T) {
	withCluster(t, 2, nil, func(t *testing.T, c *nodetest.Cluster) {
		poll := func(i int, revision node.Revision, wait time.Duration, want ...string) node.Revision {
			t.Helper()
			start := time.Now()
			_, body := get(c.Node(i), fmt.Sprintf("/services/orders?revision=%d&wait=5s", revision))
			var answer struct {
				Revision  node.Revision
				Instances []discovery.Instance
			}
			if err := json.Unmarshal([]byte(body), &answer); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start).Round(time.Second); took != wait || !slices.Equal(addrs(answer.Instances), want) {
				t.Errorf("revision %d: got %s after %v, want %q after %v", revision, body, took, want, wait)
			}
			return answer.Revision
		}
		r := register(t, c.Node(0), orders("a:80"), &discovery.RegisterOptions{
			Check: func(context.Context) error { return nil }, Rise: 3,
		})
		revision := poll(0, 0, 2*time.Second, "a:80")
		register(t, c.Node(0), discovery.Service{Name: "other", Addr: "b:80"}, nil)
		revision = poll(1, revision, 5*time.Second, "a:80")
		poll(1, 1<<62+1, 0, "a:80") // as after a restore with a large MinToken
		poll(1, 1<<64-2, 0, "a:80")
		poll(1, 0, 0, "a:80")
		poll(1, revision+100, 0, "a:80")
		time.AfterFunc(time.Second, r.cancel)
		poll(1, revision, time.Second)
	})
}

// A node that cannot know the instances answers 503, never a list.
func TestHandler_UnavailableWhenUnsure(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		wantUnavailable := func(when string, n *node.Node) {
			var wg sync.WaitGroup
			for _, target := range []string{
				"/services", "/services/orders", "/services/orders?revision=0&wait=1s",
				"/prometheus", "/prometheus?service=orders",
			} {
				wg.Go(func() {
					if status, body := get(n, target); status != http.StatusServiceUnavailable {
						t.Errorf("%s: %s: got %d %s, want 503", when, target, status, body)
					}
				})
			}
			wg.Wait()
		}
		n := c.Node(0)
		c.Isolate(0)
		time.Sleep(2 * time.Second)
		wantUnavailable("partitioned", n)
		c.Close(0)
		wantUnavailable("closed", n)
		c.Heal()
		alone := c.Add(func(c *node.Config) { c.Join = nil })
		c.Isolate(alone)
		wantUnavailable("not joined", c.Node(alone))
	})
}

func TestHandler_BadRequests(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		for target, field := range map[string]string{
			"/services/Orders":                      "name",
			"/services/orders?revision=-1":          "revision",
			"/services/orders?revision=":            "revision",
			"/services/orders?revision=1&wait=soon": "wait",
			"/services/orders?revision=1&wait=1h":   "wait",
			"/services/orders?tag=v":                "tag",
			"/services/orders?tag=v=1&tag=v=2":      "tag",
			"/services/orders?tags=v=1":             "parameter",
			"/services/orders?tag=%zz":              "query",
			"/prometheus?service=":                  "service",
		} {
			status, body := get(c.Node(0), target)
			if status != http.StatusBadRequest || !strings.Contains(body, "invalid: "+field+" =") {
				t.Errorf("%s: got %d %s, want 400 that names %s", target, status, body, field)
			}
		}
	})
}
