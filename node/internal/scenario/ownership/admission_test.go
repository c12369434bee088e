//go:build integration

package ownership_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// withCapacity runs a test on a shard whose entries take time for each operation and each KiB, because
// computing takes no virtual time.
func withCapacity(t *testing.T, perOp time.Duration, f func(*testing.T, *harness.Gated)) {
	harness.RunGated(t, nil, func(t *testing.T, h *harness.Gated) {
		for i := range 3 {
			h.Delay(i, (i+1)%3, time.Millisecond, 0)
			h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				time.Sleep(perOp * time.Duration(len(e.GetBatch().GetOps())+e.SizeVT()>>10))
				return next()
			})
		}
		f(t, h)
	})
}

// outcomes counts the calls of an open loop.
type outcomes struct {
	byNode                      [3]atomic.Int64 // successes
	succeeded, refused, unknown atomic.Int64
}

// offer makes calls at a fixed interval, on the given number of nodes in turn and with deadlines of 1 s.
func offer(h *harness.Gated, nodes, count int, every time.Duration, f func(ctx context.Context, s *node.Shard, k int) error) *outcomes {
	var o outcomes
	var wg sync.WaitGroup
	for k := range count {
		wg.Go(func() { // stops at its deadline
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			switch err := f(ctx, h.Node(k%nodes).ShardAt(1), k); {
			case err == nil:
				o.succeeded.Add(1)
				o.byNode[k%nodes].Add(1)
			case errors.Is(err, node.ErrUnknown):
				o.unknown.Add(1)
			case errors.Is(err, node.ErrOverloaded):
				o.refused.Add(1)
			}
		})
		time.Sleep(every)
	}
	wg.Wait()
	return &o
}

func (o *outcomes) want(t *testing.T, successes, mostUnknown int) {
	t.Helper()
	t.Logf("%d calls succeeded, %d were refused and %d are unknown", o.succeeded.Load(), o.refused.Load(), o.unknown.Load())
	if o.succeeded.Load() < int64(successes) || o.unknown.Load() > int64(mostUnknown) {
		t.Errorf("want at least %d successes and at most %d unknown outcomes", successes, mostUnknown)
	}
}

func putBytes(size int) func(context.Context, *node.Shard, int) error {
	value := make([]byte, size)
	return func(ctx context.Context, s *node.Shard, _ int) error {
		_, err := s.Put(ctx, "k", value, nil)
		return err
	}
}

func lockAmong(names int) func(context.Context, *node.Shard, int) error {
	return func(ctx context.Context, s *node.Shard, k int) error {
		l, err := s.Lock(ctx, strconv.Itoa(k%names), nil)
		if err != nil {
			return err
		}
		return l.Unlock(context.WithoutCancel(ctx))
	}
}

func addOne(ctx context.Context, s *node.Shard, _ int) error {
	_, err := s.Add(ctx, "k", 1)
	return err
}

func updateSlowly(ctx context.Context, s *node.Shard, _ int) error {
	_, err := s.Update(ctx, "k", func(old []byte) ([]byte, error) {
		time.Sleep(60 * time.Millisecond)
		return incremented(old)
	})
	return err
}

func transfer(ctx context.Context, s *node.Shard, _ int) error {
	_, err := s.Txn(ctx, node.Txn{Then: []node.Op{node.AddOp("from", -1), node.AddOp("to", 1)}})
	return err
}

func takeOneOfTwoPermits(ctx context.Context, s *node.Shard, _ int) error {
	permit, err := s.Semaphore(ctx, "s", 2, nil)
	if err != nil {
		return err
	}
	return permit.Release(context.WithoutCancel(ctx))
}

func runNewJob(ctx context.Context, s *node.Shard, _ int) error {
	_, err := s.RunOnce(ctx, rand.Text(), nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
	return err
}

func incremented(old []byte) ([]byte, error) {
	n, _ := strconv.Atoi(string(old))
	return []byte(strconv.Itoa(n + 1)), nil
}

// Under several times its capacity, a shard keeps most of its rate and its sessions, and recovers at once.
func TestOverload_KeepsGoodput(t *testing.T) {
	const length = 4 * time.Second
	for name, c := range map[string]struct {
		perOp, perCall time.Duration // perCall is the inverse of the capacity
		call           func(context.Context, *node.Shard, int) error
	}{
		"SmallPuts":  {500 * time.Microsecond, 530 * time.Microsecond, putBytes(8)},
		"LargePuts":  {150 * time.Microsecond, 2600 * time.Microsecond, putBytes(16 << 10)},
		"ManyLocks":  {500 * time.Microsecond, 1060 * time.Microsecond, lockAmong(1 << 30)},
		"HotLock":    {500 * time.Microsecond, 8 * time.Millisecond, lockAmong(1)},
		"SlowUpdate": {0, 70 * time.Millisecond, updateSlowly},
		"Counter":    {time.Millisecond, 1060 * time.Microsecond, addOne},
		"Txn":        {time.Millisecond, 1060 * time.Microsecond, transfer},
		"Semaphore":  {500 * time.Microsecond, 6 * time.Millisecond, takeOneOfTwoPermits},
		"Jobs":       {time.Millisecond, 2120 * time.Microsecond, runNewJob},
	} {
		t.Run(name, func(t *testing.T) {
			withCapacity(t, c.perOp, func(t *testing.T, h *harness.Gated) {
				unrelated := harness.MustLock(t, h.Node(0).ShardAt(1), "unrelated")
				capacity := int(length / c.perCall)
				offer(h, 1, 4*capacity, c.perCall/4, c.call).want(t, capacity*7/10, capacity/5)
				offer(h, 1, 100, 2*c.perCall, c.call).want(t, 100, 0)
				harness.WantErr(t, "the unrelated lock", unrelated.Check(), nil)
			})
		})
	}
}

// A semaphore is protected although its oldest holder never changes. After the first timeouts, all grants
// would come too late for their waiters.
func TestOverload_SemaphoreWithLastingHolder(t *testing.T) {
	withCapacity(t, 100*time.Microsecond, func(t *testing.T, h *harness.Gated) {
		s := h.Node(0).ShardAt(1)
		_, err := s.Semaphore(t.Context(), "s", 2, nil)
		harness.WantErr(t, "the lasting permit", err, nil)
		brief, err := s.Semaphore(t.Context(), "s", 2, nil)
		harness.WantErr(t, "the other permit", err, nil)
		time.AfterFunc(1200*time.Millisecond, func() { _ = brief.Release(t.Context()) })
		offer(h, 3, 5000, time.Millisecond, takeOneOfTwoPermits).want(t, 300, 0)
	})
}

// Of a burst of large values, only a few at a time are copied and sent.
func TestOverload_LargeBurst(t *testing.T) {
	withCapacity(t, 40*time.Microsecond, func(t *testing.T, h *harness.Gated) {
		s, put := h.Node((h.AwaitOwner(1)+1)%3).ShardAt(1), putBytes(512<<10)
		offer(h, 1, 2000, 0, func(ctx context.Context, _ *node.Shard, k int) error { return put(ctx, s, k) }).want(t, 30, 32)
	})
}

// Every node gets its updates of a hot record through, and no refused update is applied. Health warns
// for as long as that lasts, and the nodes stay ready.
func TestOverload_HotUpdate(t *testing.T) {
	withCapacity(t, 500*time.Microsecond, func(t *testing.T, h *harness.Gated) {
		o := offer(h, 3, 4000, time.Millisecond, func(ctx context.Context, s *node.Shard, _ int) error {
			_, err := s.Update(ctx, "k", incremented)
			return err
		})
		o.want(t, 500, 200)
		for i := range o.byNode {
			if got := o.byNode[i].Load(); got < o.succeeded.Load()/10 {
				t.Errorf("node %d made %d of %d updates", i, got, o.succeeded.Load())
			}
			harness.WantStatus(t, "an overloaded node", h.Node(i), "/readyz", 200)
		}
		r, err := h.Node(0).ShardAt(1).Get(t.Context(), "k")
		sum, _ := strconv.ParseInt(string(r.Value), 10, 64)
		if extra := sum - o.succeeded.Load(); err != nil || extra < 0 || extra > o.unknown.Load() {
			t.Errorf("got the sum %d and the error %v", sum, err)
		}
		if got := harness.Total(h.Cluster, func(s node.Stats) uint64 { return s.CallsRefused }); got != uint64(o.refused.Load()) {
			t.Errorf("the nodes counted %d refusals, want %d", got, o.refused.Load())
		}
		for _, want := range []bool{true, false} {
			health, _ := h.Node(0).Health(t.Context())
			if health.Verdict != node.VerdictHealthy || strings.Contains(fmt.Sprint(health.Warnings), "overload") != want {
				t.Errorf("got %s with %q, want a warning: %v", health.Verdict, health.Warnings, want)
			}
			time.Sleep(11 * time.Second)
		}
	})
}

// Functions that block, fail or update the same record hold up no other update.
func TestOverload_UpdateFunctions(t *testing.T) {
	errTaken := errors.New("taken")
	for name, c := range map[string]struct {
		calls int
		lost  func(context.Context, *node.Shard) error // runs in the function of each call that has lost
	}{
		"Fails":  {1000, func(context.Context, *node.Shard) error { return nil }},
		"Blocks": {100, func(ctx context.Context, _ *node.Shard) error { time.Sleep(600 * time.Millisecond); return ctx.Err() }},
		"Nests": {10, func(ctx context.Context, s *node.Shard) error {
			_, err := s.Update(ctx, "k", incremented)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withCapacity(t, 0, func(t *testing.T, h *harness.Gated) {
				s := h.Node((h.AwaitOwner(1) + 1) % 3).ShardAt(1)
				offer(h, 1, c.calls, 0, func(ctx context.Context, _ *node.Shard, _ int) (result error) {
					_, err := s.Update(ctx, "k", func(old []byte) ([]byte, error) {
						if old == nil {
							return incremented(old)
						}
						result = c.lost(ctx, s)
						return nil, errTaken
					})
					if errors.Is(err, errTaken) {
						return result
					}
					return err
				}).want(t, c.calls, 0)
			})
		})
	}
}

// A hot lock keeps its order, and never refuses a waiter without a deadline.
func TestOverload_LockOrder(t *testing.T) {
	withCapacity(t, 0, func(t *testing.T, h *harness.Gated) {
		var last atomic.Int64
		o := offer(h, 1, 600, 5*time.Millisecond, func(ctx context.Context, s *node.Shard, k int) error {
			patient := k%20 == 0
			if patient {
				ctx = t.Context()
			}
			if k < 4 { // These calls would wait for the session together.
				return putBytes(0)(ctx, s, k)
			}
			l, err := s.Lock(ctx, "l", nil)
			if err != nil {
				if patient {
					t.Errorf("waiter %d has no deadline, and got %v", k, err)
				}
				return err
			}
			if before := last.Swap(int64(k)); before > int64(k) {
				t.Errorf("waiter %d got the lock after waiter %d", k, before)
			}
			time.Sleep(15 * time.Millisecond)
			return l.Unlock(t.Context())
		})
		if o.refused.Load() == 0 {
			t.Error("no waiter was refused")
		}
	})
}

// A hot entity keeps its rate, although the results of its calls in progress make each write larger.
func TestOverload_HotEntity(t *testing.T) {
	withCapacity(t, 10*time.Millisecond, func(t *testing.T, h *harness.Gated) {
		kind, err := entity.Open[int](t.Context(), h.Node(h.AwaitOwner(1)), "counters", nil)
		if err != nil {
			t.Fatal(err)
		}
		add := entity.Define(kind, "add", func(_ context.Context, e *entity.Entity[int], n int) (string, error) {
			time.Sleep(500 * time.Microsecond)
			e.State += n
			return "a result of some length", nil
		})
		go kind.Serve(t.Context()) // stops with the test
		time.Sleep(time.Second)
		offer(h, 1, 15000, 200*time.Microsecond, func(ctx context.Context, _ *node.Shard, k int) error {
			if k%500 == 0 {
				_, err := add.Call(ctx, "bystander", 1)
				harness.WantErr(t, "a call to another entity", err, nil)
			}
			_, err := add.Call(ctx, "a", 1)
			return err
		}).want(t, 2500, 750)
	})
}

// Calls to a handler that serves 4,000 a second keep that rate.
func TestOverload_Calls(t *testing.T) {
	withCapacity(t, 0, func(t *testing.T, h *harness.Gated) {
		owner, method, turn := h.AwaitOwner(1), call.Method[int, int]{Name: "m"}, make(chan struct{}, 1)
		_, err := method.Handle(h.Node(owner), func(context.Context, string, int) (int, error) {
			turn <- struct{}{}
			time.Sleep(250 * time.Microsecond)
			<-turn
			return 0, nil
		})
		harness.WantErr(t, "handle", err, nil)
		offer(h, 1, 25000, 80*time.Microsecond, func(ctx context.Context, _ *node.Shard, _ int) error {
			_, err := method.Call(ctx, h.Node((owner+1)%3), "a", 0)
			return err
		}).want(t, 7500, 1250)
	})
}

// Routed requests to a handler that serves 1,000 a second keep that rate, and the excess gets status 503.
func TestOverload_RoutedRequests(t *testing.T) {
	withCapacity(t, 0, func(t *testing.T, h *harness.Gated) {
		h.AwaitSettled()
		owner, turn := h.AwaitOwner(1), make(chan struct{}, 1)
		route := func(n *node.Node) http.Handler {
			return n.Forward(func(*http.Request) string { return "a" }, nil, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				turn <- struct{}{}
				time.Sleep(time.Millisecond)
				<-turn
			}))
		}
		server := &http.Server{Handler: route(h.Node(owner))}
		h.Node(owner).ConfigureServer(server)
		go server.Serve(h.Node(owner).ForwardListener()) // stops with the test
		defer server.Close()
		time.Sleep(time.Second)
		relay := route(h.Node((owner + 1) % 3))
		offer(h, 1, 12000, 250*time.Microsecond, func(ctx context.Context, _ *node.Shard, _ int) error {
			response := httptest.NewRecorder()
			relay.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
			switch response.Code {
			case http.StatusOK:
				return ctx.Err()
			case http.StatusServiceUnavailable:
				return node.ErrOverloaded
			}
			return node.ErrUnknown
		}).want(t, 2100, 600)
	})
}

// Calls wait through a failover, although far more arrive than the node runs at once.
func TestOverload_Failover(t *testing.T) {
	withCapacity(t, 100*time.Microsecond, func(t *testing.T, h *harness.Gated) {
		const calls = 4000
		owner := h.AwaitOwner(1)
		s := h.Node((owner + 1) % 3).ShardAt(1)
		time.AfterFunc(200*time.Millisecond, func() { h.Isolate(owner) })
		defer h.Heal()
		offer(h, 1, calls, 500*time.Microsecond, func(_ context.Context, _ *node.Shard, k int) error {
			return addOne(harness.Within(t, 4*time.Second), s, k)
		}).want(t, calls, 0)
	})
}

// A burst of large listings reaches the owner a few at a time, and loses nothing.
func TestOverload_Listings(t *testing.T) {
	withCapacity(t, 0, func(t *testing.T, h *harness.Gated) {
		n := h.Node((h.AwaitOwner(1) + 1) % 3)
		harness.PutMany(t, n.ShardAt(1), 1000, "")
		before, sent := n.Stats().RequestsSent, make(chan uint64, 1)
		time.AfterFunc(time.Millisecond, func() { sent <- n.Stats().RequestsSent - before })
		offer(h, 1, 200, 0, func(ctx context.Context, _ *node.Shard, _ int) error {
			_, err := n.ShardAt(1).List(ctx, "", nil)
			return err
		}).want(t, 200, 0)
		if got := <-sent; got > 50 {
			t.Errorf("%d requests were sent at once, want at most 50", got)
		}
	})
}

// With round trips of 100 ms, the limit grows until it holds back none of many callers.
func TestOverload_DistantNodes(t *testing.T) {
	withCapacity(t, 0, func(t *testing.T, h *harness.Gated) {
		const clients, each = 512, 20
		for i := range 3 {
			h.Delay(i, (i+1)%3, 50*time.Millisecond, 0)
		}
		s := h.Node((h.AwaitOwner(1) + 1) % 3).ShardAt(1)
		harness.MustPut(t, s, "k", "")
		began := time.Now()
		harness.Concurrently(clients, func(int) {
			for range each {
				harness.MustPut(t, s, "k", "")
			}
		})
		t.Logf("the puts took %v", time.Since(began))
		if want := each * 220 * time.Millisecond; time.Since(began) > want {
			t.Errorf("want at most %v, for two round trips each", want)
		}
	})
}
