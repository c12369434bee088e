package discovery_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Only Rise passes or Fall failures in a row change the state, and only a change is written.
func TestRegister_RiseAndFall(t *testing.T) {
	const (
		results = "-+-++--+---+-++++"
		want    = "....LLLLLL....LLL"
	)
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		l := watch(t, n, nil)
		errSick := errors.New("sick")
		var checks atomic.Int32
		var reasons []error
		r := register(t, n, orders("a:80"), &discovery.RegisterOptions{
			Check: func(context.Context) error {
				if i := int(checks.Add(1)) - 1; i < len(results) && results[i] == '-' {
					return errSick
				}
				return nil
			},
			OnChange: func(_ bool, reason error) { reasons = append(reasons, reason) },
		})
		got := ""
		for range results {
			time.Sleep(500 * time.Millisecond)
			got += string(".L"[len(l.Instances())])
			time.Sleep(500 * time.Millisecond)
		}
		if got != want {
			t.Errorf("checks %s: got %s, want %s", results, got, want)
		}
		if _, revision := stored(t, n); revision != 3 {
			t.Errorf("got %d writes, want 3", revision)
		}

		r.stop()
		wantReasons := []error{errSick, nil, errSick, nil, context.Canceled}
		if len(reasons) != len(wantReasons) {
			t.Fatalf("got reasons %v, want %v", reasons, wantReasons)
		}
		for i, want := range wantReasons {
			if !errors.Is(reasons[i], want) {
				t.Errorf("reason %d: got %v, want %v", i, reasons[i], want)
			}
		}
	})
}

// A check that hangs and ignores its context delists the instance, and is not called again until it
// has returned.
func TestRegister_HangingCheck(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		l := watch(t, c.Node(0), nil)
		var checks atomic.Int32
		release := make(chan struct{})
		register(t, c.Node(0), orders("a:80"), &discovery.RegisterOptions{
			Check: func(context.Context) error {
				if checks.Add(1) == 3 {
					<-release
				}
				return nil
			},
		})
		await(t, l, "a:80")
		await(t, l)
		time.Sleep(5 * time.Second)
		if got := checks.Load(); got != 3 {
			t.Errorf("got %d checks, want 3", got)
		}
		close(release)
		await(t, l, "a:80")
	})
}

func TestHTTPCheckAndTCPCheck(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.Handle("/moved", http.RedirectHandler("/ok", http.StatusFound))
	server := httptest.NewServer(mux)
	defer server.Close()

	for path, healthy := range map[string]bool{"/ok": true, "/moved": false, "/missing": false} {
		if err := discovery.HTTPCheck(server.URL+path, nil)(t.Context()); (err == nil) != healthy {
			t.Errorf("%s: got %v, want healthy = %v", path, err, healthy)
		}
	}
	tcp := discovery.TCPCheck(server.Listener.Addr().String())
	if err := tcp(t.Context()); err != nil {
		t.Error(err)
	}
	server.Close()
	if tcp(t.Context()) == nil {
		t.Error("the TCP check passed after the server was closed")
	}
}

// Another node learns the latest reason of each unlisted instance, until the instance recovers or
// its call of Register ends. A node that does not answer hides no other node's instances.
func TestUnhealthy(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var problem atomic.Value
		o := &discovery.RegisterOptions{Check: func(context.Context) error {
			if text, _ := problem.Load().(string); text != "" {
				return errors.New(text)
			}
			return nil
		}}
		want := func(reason string, addrs ...string) []discovery.UnhealthyInstance {
			t.Helper()
			problem.Store(reason)
			time.Sleep(4 * time.Second)
			all, err := discovery.Unhealthy(t.Context(), c.Node(1))
			if err != nil || len(all["orders"]) != len(addrs) {
				t.Fatalf("got %v, %v, want %q", all, err, addrs)
			}
			for i, u := range all["orders"] {
				if u.Addr != addrs[i] || u.Reason != "health check: "+reason || u.Node != c.Node(0).Name() {
					t.Errorf("got %+v, want %s with %q", u, addrs[i], reason)
				}
			}
			return all["orders"]
		}
		first := register(t, c.Node(0), orders("b:80"), o)
		register(t, c.Node(0), orders("a:80"), o)
		since := want("no database", "a:80", "b:80")[0].Since
		first.stop()
		if got := want("no cache", "a:80")[0].Since; !got.Equal(since) {
			t.Errorf("Since: got %v, want %v", got, since)
		}
		want("")
		if got := want("no disk", "a:80")[0].Since; !got.After(since) {
			t.Errorf("Since after a recovery: got %v, want a later time", got)
		}
		c.Isolate(2)
		if all, err := discovery.Unhealthy(t.Context(), c.Node(1)); err == nil || len(all["orders"]) != 1 {
			t.Errorf("with an isolated node: got %v, %v, want one instance and an error", all, err)
		}
	})
}
