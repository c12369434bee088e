//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// traffic offers calls to three nodes with one shard. Node 1 owns the shard.
type traffic struct {
	*nodetest.Cluster
	t       *testing.T
	callers sync.WaitGroup
	tenant  chan struct{} // the mutex of the key "tenant"
}

// A request is the k-th call of a flow.
type request func(ctx context.Context, k int) error

// A keyedService runs a handler for a key. The handler waits for the given time, as for a database.
type keyedService func(ctx context.Context, key string, takes time.Duration) error

// A flow counts the outcomes of calls.
type flow struct {
	calls, failed, unknown atomic.Int64
}

func newTraffic(t *testing.T) *traffic {
	c := nodetest.New(t, 3, &nodetest.Options{Shards: 1})
	c.AwaitSettled()
	c.PinOwner(1, 1)
	return &traffic{Cluster: c, t: t, tenant: make(chan struct{}, 1)}
}

func (tr *traffic) slow(syncs, roundTrip time.Duration) {
	for i := range 3 {
		tr.Disk(i).Slow(syncs)
		tr.Delay(i, (i+1)%3, roundTrip/2, 0)
	}
}

// start starts one call of a flow.
func (tr *traffic) start(f *flow, timeout time.Duration, r request) {
	k := int(f.calls.Add(1))
	tr.callers.Go(func() { // stops at its deadline
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		err := r(ctx, k)
		if err != nil {
			f.failed.Add(1)
		}
		if errors.Is(err, node.ErrUnknown) {
			f.unknown.Add(1)
		}
	})
}

// steady starts calls at random times, and returns after the given length.
func (tr *traffic) steady(f *flow, rate float64, length, timeout time.Duration, r request) {
	random := rand.New(rand.NewPCG(1, uint64(rate)))
	for next, end := time.Now(), time.Now().Add(length); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		for ; !next.After(time.Now()); next = next.Add(time.Duration(random.ExpFloat64() / rate * 1e9)) {
			tr.start(f, timeout, r)
		}
	}
}

// wantNoFailures waits for all calls.
func (tr *traffic) wantNoFailures(flows ...*flow) {
	tr.t.Helper()
	tr.callers.Wait()
	for i, f := range flows {
		if got := f.failed.Load(); got > 0 {
			tr.t.Errorf("flow %d: %d of %d calls failed", i, got, f.calls.Load())
		}
	}
}

func (tr *traffic) puts(size int) request {
	value := make([]byte, size)
	return func(ctx context.Context, k int) error {
		_, err := tr.Node(0).ShardAt(1).Put(ctx, strconv.Itoa(k%20), value, nil)
		return err
	}
}

func (s keyedService) takes(d time.Duration) request {
	return func(ctx context.Context, k int) error { return s(ctx, strconv.Itoa(k%1000), d) }
}

func (s keyedService) forTenant(d time.Duration) request {
	return func(ctx context.Context, _ int) error { return s(ctx, "tenant", d) }
}

func (tr *traffic) handle(key string, takes time.Duration) {
	if key == "tenant" {
		tr.tenant <- struct{}{}
		defer func() { <-tr.tenant }()
	}
	time.Sleep(takes)
}

func (tr *traffic) method() keyedService {
	m := call.Method[time.Duration, int]{Name: "m"}
	_, err := m.Handle(tr.Node(1), func(_ context.Context, key string, takes time.Duration) (int, error) {
		tr.handle(key, takes)
		return 0, nil
	})
	harness.WantErr(tr.t, "handle", err, nil)
	time.Sleep(3 * time.Second)
	return func(ctx context.Context, key string, takes time.Duration) error {
		_, err := m.Call(ctx, tr.Node(0), key, takes)
		return err
	}
}

// routed hides the deadline from Forward, as an HTTP server does.
func (tr *traffic) routed() keyedService {
	route := func(n *node.Node) http.Handler {
		return n.Forward(func(r *http.Request) string { return r.URL.Path[1:] }, nil, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			takes, _ := strconv.Atoi(r.URL.RawQuery)
			tr.handle(r.URL.Path[1:], time.Duration(takes))
		}))
	}
	server, relay := &http.Server{Handler: route(tr.Node(1))}, route(tr.Node(0))
	tr.Node(1).ConfigureServer(server)
	go server.Serve(tr.Node(1).ForwardListener()) // stops with the test
	tr.t.Cleanup(func() { server.Close() })
	time.Sleep(3 * time.Second)
	return func(ctx context.Context, key string, takes time.Duration) error {
		hidden, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		response := httptest.NewRecorder()
		relay.ServeHTTP(response, httptest.NewRequestWithContext(hidden, http.MethodGet, fmt.Sprintf("/%s?%d", key, takes), nil))
		if response.Code != http.StatusOK {
			return fmt.Errorf("status %d", response.Code)
		}
		return ctx.Err()
	}
}

func (tr *traffic) entities() keyedService {
	var operations []keyedService
	for i := range 2 {
		kind, err := entity.Open[int](tr.t.Context(), tr.Node(i), "counters", nil)
		if err != nil {
			tr.t.Fatal(err)
		}
		add := entity.Define(kind, "add", func(_ context.Context, e *entity.Entity[int], takes time.Duration) (int, error) {
			time.Sleep(takes)
			e.State++
			return e.State, nil
		})
		operations = append(operations, func(ctx context.Context, key string, takes time.Duration) error {
			_, err := add.Call(ctx, key, takes)
			return err
		})
		go kind.Serve(tr.t.Context()) // stops with the test
	}
	time.Sleep(5 * time.Second)
	return operations[0]
}
