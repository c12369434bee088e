package admin_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An operator replaces one node and removes a dead one, by name and through a third node.
func TestClient_DrainAndRemove(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s, ctx := serve(t, c.Node(0), tokens()), t.Context()
		if got := must(s.Status(ctx)); !got.Healthy || got.FailureTolerance != 1 || got.Shards != 1 || len(got.Members) != 3 {
			t.Errorf("got %+v, want a healthy cluster of 3 nodes", got)
		}
		if got, want := must(s.Shards(ctx))[1].Owner, c.Node(c.Owner(1)).Name(); got != want {
			t.Errorf("got the owner %q, want %q", got, want)
		}
		harness.WantErr(t, "remove a running node", s.Remove(ctx, "node-2", false), node.ErrConflict)
		harness.WantErr(t, "drain an unknown node", s.Drain(ctx, "node-9", nil), node.ErrNotFound)

		short, cancel := context.WithTimeout(ctx, 7*time.Second)
		defer cancel()
		if err := s.Drain(short, "node-2", nil); err == nil || !strings.Contains(err.Error(), "2 replicas left: shards have 3 replicas") {
			t.Errorf("drain without a spare node: got %v, want the obstacle", err)
		}
		if got := s.audit.Count("node=node-2\" outcome=ok") + s.audit.Count(c.Node(2).ID()+"\" outcome=ok"); got != 1 {
			t.Errorf("got %d audit lines for the polls of one drain, want 1", got)
		}
		if got := must(s.Plan(ctx)); len(got) != 2 || !strings.Contains(got[0].Why, "node-2") {
			t.Errorf("plan: got %+v, want 2 moves that name node-2", got)
		}
		s.want("POST ui/drain?node=node-2", "", 200, "data-repeat")
		s.want("GET ui/overview", "", 200, "node node-2 leaves")
		s.want("GET ui/nodes", "", 200, "Undrain")
		check(s.Undrain(ctx, "node-2"))
		if got := c.Node(2).Status().Drain; got != "" {
			t.Errorf("after Undrain: got the drain state %q, want none", got)
		}
		harness.WantErr(t, "undrain an unknown node", s.Undrain(ctx, "node-9"), node.ErrNotFound)
		c.Add(nil)
		var last admin.Drain
		if err := s.Drain(ctx, "node-2", func(d admin.Drain) { last = d }); err != nil || !last.Done || c.Node(2).Status().Drain != node.DrainComplete {
			t.Fatalf("drain with a spare node: got %v after %+v", err, last)
		}
		c.Shutdown(2)

		c.Add(nil)
		c.Kill(1)
		c.Await("node-1 has failed", func() bool { return must(s.Members(ctx))[1].State == "failed" })
		check(s.Remove(ctx, "node-1", false))
		c.Await("the cluster is healthy again", func() bool { return must(s.Status(ctx)).Healthy })
		if got := must(s.Members(ctx))[1]; !got.Removed || got.Replicas != 0 {
			t.Errorf("got %+v, want a removed node without replicas", got)
		}
		s.want("GET v1/events", "", 200, "node-1 failed")
	})
}

// A watch delivers the changes of all shards, and ends when its permission does.
func TestClient_Watch(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		var revoked atomic.Bool
		s, ctx := serve(t, c.Node(0), func(r *http.Request) (admin.Access, error) {
			if revoked.Load() {
				return admin.Access{}, errors.New("revoked")
			}
			return tokens()(r)
		}), t.Context()
		first := must(s.Put(ctx, admin.Where{Shard: 1}, "k/old", nil, &admin.PutOptions{IfRevision: new(node.Revision)}))
		next, stop := iter.Pull2(s.Watch(ctx, admin.WatchQuery{Prefix: "k/"}))
		defer stop()
		time.AfterFunc(time.Second, func() {
			must(s.Put(ctx, admin.Where{Shard: 2}, "k/"+binary, []byte(binary), &admin.PutOptions{TTL: time.Hour}))
			time.Sleep(time.Second)
			must(s.Delete(ctx, admin.Where{Shard: 1}, "k/old"))
		})
		if got, err, _ := next(); err != nil || got.Shard != 2 || *got.Record.Value != binary || got.Record.TTL.Duration() != time.Hour {
			t.Errorf("got %+v, %v; want the put in shard 2", got, err)
		}
		if got, err, _ := next(); err != nil || got.Type != "delete" || got.Prev.Mod != first.Revision {
			t.Errorf("got %+v, %v; want the delete in shard 1", got, err)
		}
		for got, err := range s.Watch(ctx, admin.WatchQuery{Where: admin.Where{Shard: 1}, From: first.Revision}) {
			if err != nil || got.Type != "put" || got.Revision != first.Revision {
				t.Errorf("from a revision: got %+v, %v; want the first put", got, err)
			}
			break
		}
		s.want("GET v1/watch?from=1", "", 400, "needs shard")
		revoked.Store(true)
		_, err, _ := next()
		harness.WantErr(t, "watch with a revoked token", err, admin.ErrUnauthenticated)
	})
}

// A change whose answer is lost has an unknown outcome. One that was never sent has not.
func TestClient_LostAnswers(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		web := listen(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch strings.Split(r.URL.Path, "/")[1] {
			case "proxy":
				w.WriteHeader(http.StatusGatewayTimeout)
			case "crash":
				panic(http.ErrAbortHandler)
			default:
				w.Write([]byte("<html>another application</html>"))
			}
		}))
		for url, unknown := range map[string]bool{
			"http://app.test/proxy": true, "http://app.test/crash": true, "http://app.test/other": false, "http://down.test": false,
		} {
			_, err := (&admin.Client{URL: url, HTTP: web}).Put(t.Context(), admin.Where{}, "k", nil, nil)
			if err == nil || errors.Is(err, node.ErrUnknown) != unknown {
				t.Errorf("%s: got %v, want an error with unknown outcome = %v", url, err, unknown)
			}
		}
	})
}

// An overloaded cluster has its quorum, so the answer must not send an operator to look for it.
func TestError_Overloaded(t *testing.T) {
	got := admin.ErrorOf(node.ErrOverloaded)
	if got.Code != "overloaded" || !errors.Is(got, node.ErrOverloaded) || !errors.Is(got, node.ErrNoQuorum) {
		t.Errorf("got the code %q, want overloaded, which matches ErrOverloaded and ErrNoQuorum", got.Code)
	}
}

// A drain consists of repeated requests, both to the handler and from there to the draining node. An Undrain
// must end the drain wherever it falls among them.
func TestClient_UndrainBetweenPolls(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		c.AwaitReady()
		for _, n := range []*node.Node{c.Node(0), c.Node(2)} {
			for delay := 850 * time.Millisecond; delay < 2200*time.Millisecond; delay += 50 * time.Millisecond {
				time.AfterFunc(delay, func() { harness.WantErr(t, "undrain", n.Undrain(t.Context()), nil) })
				what := "drain " + n.Name() + " with an Undrain after " + delay.String()
				harness.WantErr(t, what, s.Drain(harness.Within(t, 10*time.Second), n.Name(), nil), node.ErrConflict)
				if got := n.Status().Drain; got != "" {
					t.Errorf("%s: got the drain state %q, want none", what, got)
				}
			}
		}
	})
}

// If the first request does not reach the node, a later request still begins the drain.
func TestClient_DrainOfSilentNode(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		c.AwaitSettled()
		c.Reject(0, 2)
		err := s.Drain(harness.Within(t, 20*time.Second), "node-2", func(admin.Drain) { c.Heal() })
		if got := c.Node(2).Status().Drain; got == "" || err == nil || !strings.Contains(err.Error(), "replicas left") {
			t.Errorf("got the drain state %q and %v, want a drain that waits for a spare node", got, err)
		}
	})
}
