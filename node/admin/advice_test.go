//go:build integration

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

const (
	mayRestart = "One node may be restarted now."
	proofTime  = 12 * time.Second // after which a callback counts as working
)

func work(ctx context.Context, _ node.Ownership) error {
	<-ctx.Done()
	return nil
}

func brokenWork(context.Context, node.Ownership) error { return errors.New("wrong password") }

// find returns the first group of a pattern in a page, or "".
func (s *site) find(page, pattern string) string {
	s.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(s.want("GET ui/"+page, "", 200, "").body)
	if match == nil {
		return ""
	}
	return html.UnescapeString(match[1])
}

func (s *site) advice() string { return s.find("nodes", `id="restart"[^>]*>([^<]*)`) }

// awaitPage looks twice a second, because a page is expensive.
func awaitPage(c *nodetest.Cluster, what string, ok func() bool) {
	c.Await(what, func() bool {
		time.Sleep(500 * time.Millisecond)
		return ok()
	})
}

func awaitRestartAllowed(c *nodetest.Cluster, sites ...*site) {
	for _, s := range sites {
		awaitPage(c, "a restart is allowed", func() bool { return s.advice() == mayRestart })
	}
}

// From the restart of a node with a broken release until its rollback, no node allows a restart, although
// nothing probes the broken node.
func TestAdvice_BrokenRelease(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		var sites []*site
		for _, n := range c.Nodes() {
			go n.Own(t.Context(), nil, work) // stops with the node
			sites = append(sites, serve(t, n, tokens()))
		}
		time.Sleep(proofTime)
		awaitRestartAllowed(c, sites...)
		deploy := func(fn func(context.Context, node.Ownership) error) {
			c.Shutdown(2)
			c.Restart(2)
			go c.Node(2).Own(t.Context(), nil, fn) // stops with the node
			sites[2] = serve(t, c.Node(2), tokens())
		}

		deploy(brokenWork)
		for began := time.Now(); time.Since(began) < 40*time.Second; time.Sleep(2 * time.Second) {
			for i, s := range sites {
				if got := s.advice(); !strings.HasPrefix(got, "Do not restart") {
					t.Fatalf("node %d after %v: got %q, want a refusal", i, time.Since(began), got)
				}
			}
		}
		for i, s := range sites {
			const want = "node node-2 is not ready: Own has not worked on this node yet. If this lasts, read the log of node-2"
			advice := must(s.Status(t.Context())).AdviseOnRestart(t.Context(), s.Readiness, s.Plan)
			if got := s.advice(); !strings.Contains(got, want) || got != advice.Text {
				t.Errorf("node %d: got %q in the page and %q from the API, want both with %q", i, got, advice.Text, want)
			}
			if got := s.find("overview", `data-node="([^"]*)">\s*<div class="who">.*not ready`); got != "node-2" {
				t.Errorf("node %d: got %q marked as not ready, want node-2", i, got)
			}
		}

		deploy(work)
		awaitRestartAllowed(c, sites...)
	})
}

// An open dashboard does not use up the wait of a process that starts its work late.
func TestAdvice_PassesNoProbe(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		for _, n := range c.Nodes() {
			go n.Own(t.Context(), nil, work) // stops with the node
		}
		time.Sleep(proofTime)
		c.Shutdown(2)
		c.Restart(2)
		awaitRestartAllowed(c, serve(t, c.Node(0), tokens()), serve(t, c.Node(2), tokens()))
		go c.Node(2).Own(t.Context(), nil, brokenWork) // stops with the node
		time.Sleep(time.Second)
		serve(t, c.Node(0), tokens()).advice()
		if got := bridge.Of(c.Node(2)).Work.Summaries(); len(got) != 1 || got[0].Awaited {
			t.Errorf("got %+v, want one set, for which no probe has waited", got)
		}
		harness.WantStatus(t, "the broken node", c.Node(2), "/readyz", http.StatusServiceUnavailable)
	})
}

// A node that has just frozen holds up the rollout, before gossip or any shard has noticed.
func TestAdvice_SilentNode(t *testing.T) {
	for name, frozen := range map[string]int{"WithReplicas": 2, "Client": 3} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 4, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
				awaitRestartAllowed(c, serve(t, c.Node(0), tokens()))
				c.Pause(frozen)
				got := must(serve(t, c.Node(0), tokens()).Readiness(t.Context()))
				want := fmt.Sprintf("node node-%d is not ready: it does not answer", frozen)
				if got.Started || got.Reason != want {
					t.Errorf("got %+v, want the reason %q", got, want)
				}
				c.Resume(frozen)
				awaitRestartAllowed(c, serve(t, c.Node(0), tokens()))
			})
		})
	}
}

// Gossip cannot tell a crash from a process that still runs, so the advice covers both.
func TestAdvice_ProcessMayStillRun(t *testing.T) {
	for name, tt := range map[string]struct {
		stop   func(*nodetest.Cluster, int)
		mayRun bool
	}{
		"Frozen":      {stop: (*nodetest.Cluster).Pause, mayRun: true},
		"Partitioned": {stop: (*nodetest.Cluster).Isolate, mayRun: true},
		"ShutDown":    {stop: func(c *nodetest.Cluster, i int) { c.Shutdown(i) }},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
				s := serve(t, c.Node(0), tokens())
				tt.stop(c, 2)
				awaitPage(c, "the node is down", func() bool { return s.find("nodes", `data-step="(\w+)"`) == "start" })
				card := s.find("nodes", `(?s)data-step="start"(.*?)</section>`)
				status := fmt.Sprint(must(s.Status(t.Context())))
				for _, advice := range []string{card, status} {
					if strings.Contains(advice, "process still runs") != tt.mayRun {
						t.Errorf("got %s, want advice for a running process: %t", advice, tt.mayRun)
					}
				}
			})
		})
	}
}

// A worker that has crashed cannot be asked, so the advice names it.
func TestAdvice_FailedClient(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 1, Replicas: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		c.Kill(1)
		awaitPage(c, "the advice names the worker", func() bool { return strings.Contains(s.advice(), "recent failure of node node-1") })
	})
}

// A node that has long shared the name of a stopped node is not its replacement, even beside a spare node.
func TestAdvice_OldNamesake(t *testing.T) {
	harness.Run(t, 4, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		stopped := c.AwaitOwner(1)
		name := c.Node(stopped).Name()
		c.Add(func(c *node.Config) {
			c.Name = name
			c.NoReplicas = true
		})
		s := serve(t, c.Node((stopped+1)%4), tokens())
		c.Shutdown(stopped)
		time.Sleep(3 * time.Second)
		if got := s.find("nodes", `data-step="(\w+)"`); got != "start" {
			t.Errorf("got the step %q, want start", got)
		}
	})
}

// The pages follow a replacement step by step, ask for no further node, and end with three healthy nodes.
func TestAdvice_Replacement(t *testing.T) {
	for name, tt := range map[string]struct {
		newName                   string
		removesFirst, removesLast bool
		wantWithNewNode           string // the step
	}{
		"SameName":       {newName: "node-2", removesLast: true, wantWithNewNode: "remove"},
		"OtherName":      {newName: "new", removesLast: true, wantWithNewNode: "start"},
		"RemovedFirst":   {newName: "new", removesFirst: true, wantWithNewNode: "copy"},
		"WithoutRemoval": {newName: "node-2", wantWithNewNode: "remove"},
	} {
		t.Run(name, func(t *testing.T) {
			options := &nodetest.Options{Shards: 3, Config: func(_ int, c *node.Config) { c.MaxMoves = 1 }}
			harness.Run(t, 3, options, func(t *testing.T, c *nodetest.Cluster) {
				s := serve(t, c.Node(0), tokens())
				step := func() string { return s.find("nodes", `data-step="(\w+)"`) }
				awaitStep := func(want string) { awaitPage(c, "the step "+want, func() bool { return step() == want }) }
				lost := c.Node(2).ID()
				c.Kill(2)
				awaitStep("start")
				s.wantStartBeforeRemoval()
				if tt.removesFirst {
					check(s.Remove(t.Context(), lost, false))
					awaitStep("add")
				}
				added := c.Add(func(c *node.Config) { c.Name = tt.newName })
				c.Await("the new node is listed", harness.Throttle(func() bool { return len(must(s.Members(t.Context()))) == 4 }))
				awaitStep(tt.wantWithNewNode)
				if tt.removesLast {
					check(s.Remove(t.Context(), lost, false))
					awaitStep("copy")
				}
				steps := s.followReplacement()
				if !slices.Contains(steps, "copy") || !slices.IsSortedFunc(steps, compareSteps) {
					t.Errorf("got the steps %q, want them in order and with the copy", steps)
				}
				for _, i := range []int{0, 1, added} {
					s := serve(t, c.Node(i), tokens())
					awaitRestartAllowed(c, s)
					page := s.want("GET ui/nodes", "", 200, "").body
					got := slices.DeleteFunc(must(s.Status(t.Context())).Members, func(m admin.Member) bool { return m.ID == lost })
					if len(got) != 3 || strings.Contains(page, lost) {
						t.Errorf("node %d: got %+v and the page %s, want three nodes without the lost one", i, got, page)
					}
				}
			})
		})
	}
}

func compareSteps(a, b string) int {
	order := []string{"remove", "copy", ""}
	return slices.Index(order, a) - slices.Index(order, b)
}

// wantStartBeforeRemoval checks that the only link to the removal follows the advice to start the node, and the cost.
func (s *site) wantStartBeforeRemoval() {
	s.t.Helper()
	for _, page := range []string{"overview", "nodes"} {
		body := s.want("GET ui/"+page, "", 200, "").body
		inOrder := regexp.MustCompile(`(?s)Start node-2 again.*<details.*can never rejoin.*href="remove\?.*</details>`)
		if !inOrder.MatchString(body) || strings.Count(body, `href="remove?`) != 1 {
			s.t.Errorf("%s: got %s, want the start first, and the removal folded away with its cost", page, body)
		}
	}
}

// followReplacement returns the steps that the overview shows until the cluster is healthy.
func (s *site) followReplacement() (steps []string) {
	s.t.Helper()
	asksForNode := regexp.MustCompile(`add (a )?nodes?|no spare|[Ss]tart a new node|start another`)
	for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(250 * time.Millisecond) {
		page := s.want("GET ui/overview", "", 200, "").body
		if text := asksForNode.FindString(page); text != "" {
			s.t.Fatalf("got %q during the replacement: %s", text, page)
		}
		if strings.Contains(page, "<h1>healthy") {
			return steps
		}
		_, rest, _ := strings.Cut(page, `data-step="`)
		step, _, _ := strings.Cut(rest, `"`)
		steps = slices.Compact(append(steps, step))
	}
	s.t.Fatalf("the cluster is not healthy after the steps %q", steps)
	return nil
}

// Each page has the name of its node and links to the other dashboards, also after a partition.
func TestDashboard_LinksToOtherNodes(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		const silence, link = `(?s)id="silence"(.*?)</span>`, `<a href="https://one.test/admin/ui/overview">node-1</a>`
		s := serve(t, c.Node(0), tokens())
		if got := s.find("timeline", silence); !strings.Contains(got, "node node-0") || strings.Contains(got, "href") {
			t.Errorf("without addresses: got %q, want the node's name and no link", got)
		}
		admin.Handler(c.Node(1), &admin.Options{URL: "https://one.test/admin"})
		time.Sleep(10 * time.Second) // until node-1 is asked again
		if got := s.find("timeline", silence); !strings.Contains(got, link) || strings.Contains(got, "node-2") {
			t.Errorf("got %q, want a link only to node-1", got)
		}
		if r := s.request(tokenFor(admin.PermRead), "GET ui/locks", ""); strings.Contains(r.body, "one.test") {
			t.Errorf("got %s, want no address without the permission status", r.body)
		}
		c.Isolate(0)
		time.Sleep(30 * time.Second)
		s.want("GET ui/overview", "", 200, "Other dashboards: "+link)
	})
}
