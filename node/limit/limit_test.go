package limit_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
)

// client is the index of the node without replicas.
const client = 3

func hourly(burst int) limit.Rate { return limit.Rate{Count: 1, Per: time.Hour, Burst: burst} }

func withCluster(t *testing.T, test func(*testing.T, *nodetest.Cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 4, &nodetest.Options{NoReplicas: 1})
		c.AwaitSettled()
		test(t, c)
	})
}

func limiter(t *testing.T, n *node.Node, r limit.Rate, o *limit.Options) *limit.Limiter {
	t.Helper()
	l, err := limit.New(n, "api", r, o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func wantAllow(t *testing.T, l *limit.Limiter, key string, n int, allowed bool, remaining int) limit.Result {
	t.Helper()
	r, err := l.Allow(t.Context(), key, n)
	if err != nil || r.Allowed != allowed || r.Remaining != remaining || (r.RetryAfter == 0) != allowed {
		t.Fatalf("Allow(%.20q, %d): got %+v, %v; want allowed %v with %d remaining", key, n, r, err, allowed, remaining)
	}
	return r
}

func TestNew_Invalid(t *testing.T) {
	for want, c := range map[string]struct {
		rate    limit.Rate
		options limit.Options
	}{
		"node is nil":           {rate: hourly(1)},
		"name has 0 bytes":      {rate: hourly(1)},
		"Count is 0":            {rate: limit.Rate{Per: 1}},
		"Per is 0s":             {rate: limit.Rate{Count: 1}},
		"Burst is -1":           {rate: hourly(-1)},
		"Fallback: field Count": {hourly(1), limit.Options{Fallback: limit.Rate{Per: 1}}},
		"Strict excludes":       {hourly(1), limit.Options{Strict: true, Fallback: hourly(1)}},
	} {
		if _, err := limit.New(nil, "", c.rate, &c.options); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want ErrInvalid with %q", c, err, want)
		}
	}
}

// Nodes share a bucket without the log, a flood stays on its node, and full buckets are dropped.
func TestLimiter_Allow(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		rate, owner := limit.Rate{Count: 10, Per: 5 * time.Second}, c.Node(c.Owner(1))
		proposals := owner.Stats().Proposals
		for i, n := range c.Nodes() {
			wantAllow(t, limiter(t, n, rate, nil), "acme", 2, true, 8-2*i)
		}
		l := limiter(t, c.Node(client), rate, nil)
		wantAllow(t, l, "acme", 3, false, 2)
		wantAllow(t, l, "acme", 0, true, 2)
		wantAllow(t, l, "acme", 2, true, 0)
		wantAllow(t, l, "", 1, true, 9)
		wantAllow(t, l, strings.Repeat("\xff", 1<<20), 1, true, 9)
		other, _ := limit.New(c.Node(client), "other", rate, nil)
		wantAllow(t, other, "acme", 1, true, 9)
		if got := owner.Stats().Proposals - proposals; got != 0 {
			t.Errorf("got %d log entries, want none", got)
		}

		time.Sleep(wantAllow(t, l, "acme", 1, false, 0).RetryAfter - 1)
		began := time.Now()
		wantAllow(t, l, "acme", 1, false, 0)
		if time.Since(began) != 0 {
			t.Error("a refused key went to the owner before its RetryAfter")
		}
		time.Sleep(time.Nanosecond)
		wantAllow(t, l, "acme", 1, true, 0)

		// A higher rate applies at once, even to a key that this node remembers as refused.
		wantAllow(t, l, "acme", 1, false, 0)
		faster := limiter(t, c.Node(client), limit.Rate{Count: 20, Per: time.Second, Burst: 10}, nil)
		wantAllow(t, faster, "acme", 1, false, 0)
		time.Sleep(50 * time.Millisecond)
		wantAllow(t, faster, "acme", 1, true, 0)

		for _, n := range []int{-1, 11} {
			if _, err := l.Allow(t.Context(), "acme", n); !errors.Is(err, node.ErrInvalid) || !errors.Is(l.Wait(t.Context(), "acme", n), node.ErrInvalid) {
				t.Errorf("%d tokens: got %v, want ErrInvalid from Allow and Wait", n, err)
			}
		}
		before := bridge.Of(owner).RateLimits.Buckets()
		time.Sleep(5 * time.Second)
		if after := bridge.Of(owner).RateLimits.Buckets(); before != 4 || after != 0 {
			t.Errorf("got %d buckets and then %d, want 4 and 0", before, after)
		}
	})
}

// New keys are refused past the limit, and the largest table survives a handover.
func TestLimiter_TooManyKeys(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		l := limiter(t, c.Node(c.Owner(1)), hourly(2), nil)
		for i := range gcra.MaxKeys {
			if _, err := l.Allow(t.Context(), strconv.Itoa(i), 1); err != nil {
				t.Fatal(err)
			}
		}
		for _, other := range []int{1, 2} { // The copy takes longer than the election.
			c.Delay(c.Owner(1), (c.Owner(1)+other)%client, 25*time.Millisecond, 0)
		}
		var wg sync.WaitGroup
		wg.Go(func() { c.Shutdown(c.Owner(1)) })
		l = limiter(t, c.Node(client), hourly(2), &limit.Options{Fallback: hourly(1)})
		for range 40 {
			if r, err := l.Allow(t.Context(), "new", 1); !errors.Is(err, limit.ErrTooManyKeys) {
				t.Errorf("got %+v, %v, want ErrTooManyKeys", r, err)
			}
			time.Sleep(50 * time.Millisecond)
		}
		wg.Wait()
		wantAllow(t, l, "7", 1, true, 0)
		time.Sleep(6 * time.Second)
		total := 0
		for _, n := range c.Nodes() {
			total += bridge.Of(n).RateLimits.Buckets()
		}
		if total != gcra.MaxKeys {
			t.Errorf("got %d buckets in the cluster, want only the owner's %d", total, gcra.MaxKeys)
		}
	})
}

// Waiters are served in order whatever their size, may give up, and end with the node.
func TestLimiter_Wait(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		l := limiter(t, c.Node(client), limit.Rate{Count: 10, Per: time.Second, Burst: 5}, nil)
		wantAllow(t, l, "acme", 5, true, 0)
		short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		var wg sync.WaitGroup
		began, got := time.Now(), make([]time.Duration, 6)
		for i, n := range []int{4, 5, 1, 4, 3, 1} {
			ctx := t.Context()
			if n == 4 {
				ctx = short
			}
			wg.Go(func() {
				if err := l.Wait(ctx, "acme", n); !errors.Is(err, ctx.Err()) {
					t.Errorf("waiter %d: got %v, want %v", i, err, ctx.Err())
				}
				got[i] = time.Since(began).Round(10*time.Millisecond) / time.Millisecond
			})
			synctest.Wait()
		}
		wg.Wait()
		if want := []time.Duration{50, 500, 600, 50, 900, 1000}; !slices.Equal(got, want) {
			t.Errorf("got returns after %d ms, want %d", got, want)
		}

		l, began = limiter(t, c.Node(client), hourly(500), nil), time.Now()
		errs := make(chan error, 503)
		for range cap(errs) {
			wg.Go(func() { errs <- l.Wait(t.Context(), "many", 1) })
		}
		for range 500 {
			if err := <-errs; err != nil || time.Since(began) > 20*time.Millisecond {
				t.Fatalf("got %v after %v, want the burst within a few round trips", err, time.Since(began))
			}
		}
		time.Sleep(time.Second)
		c.Close(client)
		for range 3 {
			if err := <-errs; !errors.Is(err, node.ErrClosed) {
				t.Errorf("got %v, want ErrClosed", err)
			}
		}
	})
}

func TestLimiter_Middleware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		l := limiter(t, c.Node(0), limit.Rate{Count: 1, Per: 2100 * time.Millisecond}, nil)
		h := l.Middleware(func(r *http.Request) string { return r.URL.Path })(http.NotFoundHandler())
		want := func(path string, status int, retryAfter string) {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			if got := w.Header().Get("Retry-After"); w.Code != status || got != retryAfter {
				t.Errorf("%s: got %d with Retry-After %q, want %d with %q", path, w.Code, got, status, retryAfter)
			}
		}
		want("/a", 404, "")
		want("/a", 429, "3")
		want("/b", 404, "")
		c.Close(0)
		want("/c", 503, "1")
	})
}
