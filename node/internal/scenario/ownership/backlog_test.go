//go:build integration

package ownership_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A backlog sends requests from one node to another, through a Router of its own. The
// receiver refuses the keys that begin with "sick" while the backlog is failing.
type backlog struct {
	receiver               string
	hold                   node.Hold
	entry                  http.Handler
	failing                atomic.Bool
	unreachable            atomic.Bool
	dialDelay, acceptDelay atomic.Int64
	dials, arrived         atomic.Int64
	ok, refused            atomic.Int64
	wg                     sync.WaitGroup
}

type backlogRouter struct {
	*backlog
	admits bool
}

func (r backlogRouter) Candidates(string) []string { return []string{r.receiver} }
func (r backlogRouter) Changed() <-chan struct{}   { return nil }

func (r backlogRouter) Admit(key string) (node.Admission, bool) {
	a := node.Admission{Hold: r.hold, Lost: context.Background(), Leave: func() {}, Attach: func(ctx context.Context) context.Context { return ctx }}
	return a, r.admits && !(r.failing.Load() && strings.HasPrefix(key, "sick"))
}

func newBacklog(t *testing.T, c *nodetest.Cluster) *backlog {
	hold, err := c.Node(1).Shard("k").Lock(t.Context(), "k", nil)
	if err != nil {
		t.Fatal(err)
	}
	b, w := &backlog{receiver: c.Node(1).ID(), hold: hold}, &web{t: t}
	tr := w.transport()
	tr.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		b.dials.Add(1)
		time.Sleep(time.Duration(b.dialDelay.Load()))
		if b.unreachable.Load() {
			return nil, net.ErrClosed
		}
		return w.DialContext(ctx, network, addr)
	}
	key, h := func(r *http.Request) string { return r.URL.Path[1:] }, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	b.entry = c.Node(0).ForwardTo(backlogRouter{b, false}, key, &node.ForwardOptions{Transport: tr}, h)
	receiver := c.Node(1).ForwardTo(backlogRouter{b, true}, key, nil, h)
	t.Cleanup(tr.CloseIdleConnections)
	t.Cleanup(w.serve(1, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.arrived.Add(1)
		time.Sleep(time.Duration(b.acceptDelay.Load()))
		receiver.ServeHTTP(w, r)
	}), nil))
	return b
}

// send starts n requests for a key.
func (b *backlog) send(n int, key string) {
	for range n {
		b.wg.Go(func() { // Stops with the response.
			w := httptest.NewRecorder()
			b.entry.ServeHTTP(w, httptest.NewRequest("POST", "/"+key, strings.NewReader("x")))
			if w.Code == http.StatusOK {
				b.ok.Add(1)
			} else if w.Code == http.StatusServiceUnavailable && w.Header().Get("Retry-After") != "" {
				b.refused.Add(1)
			}
		})
	}
}

// wantCount checks a counter after a delay, and resets it.
func wantCount(t *testing.T, after time.Duration, what string, counter *atomic.Int64, least, most int64) {
	t.Helper()
	time.Sleep(after)
	if got := counter.Swap(0); got < least || got > most {
		t.Errorf("%s: got %d, want %d to %d", what, got, least, most)
	}
}

// Requests that wait cause few dials, are bounded, delay no other key, and run soon after the outage.
func TestNode_ForwardTo_Backlog(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: tagged}, func(t *testing.T, c *nodetest.Cluster) {
		b := newBacklog(t, c)
		defer b.wg.Wait()
		b.failing.Store(true)
		b.send(1, "sick")
		time.Sleep(100 * time.Millisecond)
		b.send(4105, "sick")
		for i := range 20 {
			b.send(1, fmt.Sprint("sick-", i))
		}
		wantCount(t, 500*time.Millisecond, "requests beyond the limit", &b.refused, 10, 10)
		wantCount(t, 3*time.Second, "dials while the peer refuses", &b.dials, 1, 5)
		b.send(10, "healthy")
		wantCount(t, 20*time.Millisecond, "requests for a healthy key", &b.ok, 10, 10)
		b.failing.Store(false)
		wantCount(t, 500*time.Millisecond, "requests after the outage", &b.ok, 4116, 4116)

		c.Close(0) // A closed node cannot probe, as if the peer ran 0.2.0.
		b.failing.Store(true)
		for i := range 200 {
			b.send(1, fmt.Sprint("sick-", i%4))
			time.Sleep(10 * time.Millisecond)
			if i == 100 {
				b.arrived.Store(0)
			}
		}
		wantCount(t, 0, "attempts in a second without probes", &b.arrived, 5, 15)
		b.send(10, "healthy")
		wantCount(t, time.Millisecond, "requests for a healthy key without probes", &b.ok, 10, 10)
		b.failing.Store(false)
		wantCount(t, 500*time.Millisecond, "requests after the second outage", &b.ok, 200, 200)
	})
}

// The attempts that a peer has not accepted are bounded, and so are the dials to a peer that is down.
func TestNode_ForwardTo_SlowPeer(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: tagged}, func(t *testing.T, c *nodetest.Cluster) {
		b := newBacklog(t, c)
		defer b.wg.Wait()
		b.unreachable.Store(true)
		b.dialDelay.Store(int64(50 * time.Millisecond))
		for i := range 50 {
			b.send(1, fmt.Sprint(i))
		}
		wantCount(t, 40*time.Millisecond, "concurrent dials", &b.dials, 16, 16)
		wantCount(t, 2*time.Second, "dials to a peer that is down", &b.dials, 5, 20)
		b.unreachable.Store(false)
		b.dialDelay.Store(0)
		wantCount(t, 500*time.Millisecond, "requests after the outage", &b.ok, 50, 50)

		b.arrived.Store(0)
		b.acceptDelay.Store(int64(time.Second))
		b.send(300, "k")
		wantCount(t, 400*time.Millisecond, "attempts that are not accepted", &b.arrived, 256, 256)
		wantCount(t, 2*time.Second, "requests to a slow peer", &b.ok, 300, 300)
		wantCount(t, 0, "further attempts", &b.arrived, 44, 44)
	})
}

// A node warns once that it forwards in clear, and only if it has a secret.
func TestNode_Forward_WarnsOfClearText(t *testing.T) {
	for want, secret := range [][]byte{nil, node.GenerateSecret()} {
		t.Run(fmt.Sprint("Secret=", secret != nil), func(t *testing.T) {
			var log harness.Log
			o := &nodetest.Options{Config: func(i int, c *node.Config) {
				tagged(i, c)
				c.Logger, c.Secret, c.Insecure = log.Logger(hclog.Warn), secret, secret == nil
			}}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				b := newBacklog(t, c)
				b.send(3, "k")
				wantCount(t, time.Second, "requests", &b.ok, 3, 3)
			})
			if got := log.Count("in clear"); got != want {
				t.Errorf("got %d warnings, want %d", got, want)
			}
		})
	}
}

// Reads and writes that wait for a quorum share their probes, and all succeed once it is back.
func TestShard_Backlog(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), harness.Within(t, time.Minute)
		if _, err := n.Shard("k").Put(ctx, "k", nil, nil); err != nil {
			t.Fatal(err)
		}
		c.Kill(1)
		c.Kill(2)
		time.Sleep(2 * time.Second)
		var wg sync.WaitGroup
		for i := range 400 {
			wg.Go(func() { // Stops with the call.
				var err error
				if i%2 == 0 {
					_, err = n.Shard("k").Get(ctx, "k")
				} else {
					_, err = n.Shard("k").Put(ctx, "k", nil, nil)
				}
				if err != nil {
					t.Errorf("call %d: %v", i, err)
				}
			})
		}
		time.Sleep(2 * time.Second)
		before := n.Stats().Retries
		time.Sleep(time.Second)
		if got := n.Stats().Retries - before; got > 100 {
			t.Errorf("got %d retries in a second, want at most 100", got)
		}
		c.Restart(1)
		c.Restart(2)
		wg.Wait()
	})
}

// A backlog opens at most 16 connections at once, although each request soon gets a connection that
// another request has used, and leaves its own dial running. That connection stays in use meanwhile.
func TestNode_ForwardTo_SlowDials(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: tagged}, func(t *testing.T, c *nodetest.Cluster) {
		b := newBacklog(t, c)
		defer b.wg.Wait()
		b.send(1, "k")
		wantCount(t, 100*time.Millisecond, "dials of the first request", &b.dials, 1, 1)
		b.dialDelay.Store(int64(500 * time.Millisecond))
		b.acceptDelay.Store(int64(100 * time.Microsecond))
		b.send(1000, "k")
		wantCount(t, 499*time.Millisecond, "concurrent dials", &b.dials, 1, 16)
		wantCount(t, 0, "requests", &b.ok, 1001, 1001)

		// The dialer has not reported the end of those dials, which must not keep slow requests apart.
		b.arrived.Store(0)
		b.dialDelay.Store(0)
		b.acceptDelay.Store(int64(500 * time.Millisecond))
		b.send(100, "k")
		wantCount(t, 300*time.Millisecond, "concurrent requests", &b.arrived, 100, 100)
	})
}
