package task_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

func contentsOf(ctx context.Context, set *task.Set[string]) (map[string]string, error) {
	all := map[string]string{}
	for e, err := range set.List(ctx) {
		if err != nil {
			return nil, err
		}
		all[e.Key] = e.Value
	}
	return all, nil
}

// On a node without a cluster, a new set behaves as in an outage. It works once the node has joined.
func TestNew(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		c.Kill(0)
		n := c.Node(c.Add(nil))
		if _, err := task.New[string](n, "a/b", nil); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("a bad name: got %v, want ErrInvalid", err)
		}
		set, err := task.New[string](n, "tenants", &task.Options{PerKey: true})
		must(t, err)
		go set.Run(ctx, echo) // Stops with the node.
		handler := set.Forward(func(*http.Request) string { return "a" })
		request := func() *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			return w
		}

		_, getErr := set.Get(ctx, "a")
		_, listErr := contentsOf(ctx, set)
		for call, err := range map[string]error{
			"Get": getErr, "List": listErr, "Put": set.Put(ctx, "a", ""), "Pause": set.Pause(ctx, "a"), "Replace": set.Replace(ctx, nil),
		} {
			if !errors.Is(err, node.ErrNoQuorum) {
				t.Errorf("%s without a cluster: got %v, want ErrNoQuorum", call, err)
			}
		}
		if got := request().Code; got != http.StatusServiceUnavailable {
			t.Errorf("a request without a cluster: got %d, want 503", got)
		}

		c.Restart(0)
		must(t, set.Replace(harness.Within(t, 2*time.Minute), map[string]string{"a": "first"}))
		if got := request().Body.String(); got != "first" {
			t.Errorf("got %q, want the task's answer", got)
		}
	})
}

// One node copies the list. Another node takes over if that node's function fails or hangs, or if that
// node crashes. Errors change nothing.
func TestSet_Sync(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		type source = func(ctx context.Context, node int) (map[string]string, error)
		var current atomic.Value
		var calls, caller atomic.Int64
		current.Store(func(context.Context, int) (map[string]string, error) { return map[string]string{"a": "1"}, nil })
		var syncing sync.WaitGroup
		defer syncing.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var sets []*task.Set[string]
		for i, n := range c.Nodes() {
			set, err := task.New[string](n, "tenants", nil)
			must(t, err)
			sets = append(sets, set)
			list := func(ctx context.Context) (map[string]string, error) {
				calls.Add(1)
				caller.Store(int64(i))
				return current.Load().(source)(ctx, i)
			}
			if err := set.Sync(ctx, 0, list); !errors.Is(err, node.ErrInvalid) {
				t.Errorf("without an interval: got %v, want ErrInvalid", err)
			}
			syncing.Go(func() { // Stops with ctx.
				if err := set.Sync(ctx, time.Second, list); !errors.Is(err, context.Canceled) && !errors.Is(err, node.ErrClosed) {
					t.Errorf("Sync on node %d: got %v, want the cause of its end", i, err)
				}
			})
		}
		expect := func(when string, wait time.Duration, want map[string]string) {
			t.Helper()
			time.Sleep(wait)
			got, err := contentsOf(ctx, sets[caller.Load()])
			if err != nil || !cmp.Equal(got, want) {
				t.Errorf("%s: got %v, %v, want %v", when, got, err, want)
			}
		}
		expect("at the start", 5*time.Second, map[string]string{"a": "1"})
		if got := calls.Load(); got < 3 || got > 6 {
			t.Errorf("got %d calls in 5 s, want one call each second", got)
		}

		current.Store(func(context.Context, int) (map[string]string, error) { return nil, errors.New("no database") })
		expect("while all nodes fail", 2*time.Second, map[string]string{"a": "1"})

		var hanging atomic.Int64
		hanging.Store(-1)
		current.Store(func(ctx context.Context, node int) (map[string]string, error) {
			hanging.CompareAndSwap(-1, int64(node))
			if hanging.Load() == int64(node) {
				<-ctx.Done()
			}
			return map[string]string{"b": "2"}, ctx.Err()
		})
		expect("while one node hangs", 70*time.Second, map[string]string{"b": "2"})

		c.Kill(int(caller.Load()))
		current.Store(func(context.Context, int) (map[string]string, error) { return nil, nil })
		expect("after a crash", 15*time.Second, map[string]string{})
	})
}
