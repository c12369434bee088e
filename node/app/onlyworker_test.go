//go:build integration

package app_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

const defaultDelay = 5 * time.Second

// serveUntil runs a service on the node until ctx ends.
func serveUntil(ctx context.Context, t *testing.T, n *node.Node, ephemeral bool, work func(context.Context) error) {
	server := &http.Server{}
	s := app.Adopt(ctx, n, ephemeral, server)
	if work != nil {
		s.Go(work)
	}
	var web nodetest.Web
	listener := web.Listen("machine:80")
	if err := s.Run(ctx, func() error { return server.Serve(listener) }); err != nil {
		t.Errorf("Run: %v", err)
	}
}

// A workload is one kind of work on one node. Only workers call run, which passes work to the library.
type workload struct {
	run     func(ctx context.Context, work func(context.Context) error) error
	request func(ctx context.Context, key string) error // nil if the work has no requests
}

var answerOK = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

func keyInPath(r *http.Request) string { return r.URL.Path[1:] }

func requestTo(t *testing.T, n *node.Node, h http.Handler) func(context.Context, string) error {
	server := &http.Server{Handler: h}
	t.Cleanup(func() { server.Close() })
	n.ConfigureServer(server)
	go server.Serve(n.ForwardListener()) // Stops with the server.
	return func(ctx context.Context, key string) error {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/"+key, nil))
		if w.Code != http.StatusOK {
			return fmt.Errorf("status %d: %s", w.Code, w.Body)
		}
		return nil
	}
}

func ownWorkload(t *testing.T, n *node.Node) workload {
	run := func(ctx context.Context, work func(context.Context) error) error {
		return n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { return work(ctx) })
	}
	return workload{run, requestTo(t, n, n.Forward(keyInPath, nil, answerOK))}
}

func callWorkload(t *testing.T, n *node.Node) workload {
	echo := call.Method[string, string]{Name: "echo"}
	w := ownWorkload(t, n)
	run := func(ctx context.Context, work func(context.Context) error) error {
		if _, err := echo.Handle(n, func(_ context.Context, _, text string) (string, error) { return text, nil }); err != nil {
			return err
		}
		return w.run(ctx, work)
	}
	return workload{run, func(ctx context.Context, key string) error {
		_, err := echo.Call(ctx, n, key, "text")
		return err
	}}
}

func leadWorkload(_ *testing.T, n *node.Node) workload {
	return workload{run: func(ctx context.Context, work func(context.Context) error) error {
		return n.Shard("leader").Lead(ctx, "leader", func(ctx context.Context, _ *node.Leadership) error { return work(ctx) })
	}}
}

func poolWorkload(t *testing.T, n *node.Node) workload { return limitedPoolWorkload(t, n, 0) }

func limitedPoolWorkload(t *testing.T, n *node.Node, limit int) workload {
	p, err := pool.Open(t.Context(), n, "workers", 4)
	if err != nil {
		t.Fatal(err)
	}
	run := func(ctx context.Context, work func(context.Context) error) error {
		return p.Own(ctx, &pool.OwnOptions{Max: limit}, func(ctx context.Context, _ *pool.Partition) error { return work(ctx) })
	}
	return workload{run, requestTo(t, n, p.Forward(keyInPath, nil, answerOK))}
}

func loopWorkload(_ *testing.T, n *node.Node) workload {
	return workload{run: func(ctx context.Context, work func(context.Context) error) error {
		loop := sweep.Loop{Name: "loop", Every: time.Second}
		loop.Keys = func(context.Context) ([]string, error) { return []string{"key"}, nil }
		// A stop does not cancel Do, so work runs beside the loop until a round is missing.
		const patience = 1500 * time.Millisecond
		var silence *time.Timer
		loop.Do = func(context.Context, sweep.Part, string) error {
			if silence == nil || !silence.Reset(patience) {
				rounds, cancel := context.WithCancel(ctx)
				silence = time.AfterFunc(patience, cancel)
				go work(rounds) // Stops with rounds.
			}
			return nil
		}
		return loop.Run(ctx, n)
	}}
}

func taskWorkload(opts task.Options) func(*testing.T, *node.Node) workload {
	return func(t *testing.T, n *node.Node) workload {
		set, err := task.Open[int](t.Context(), n, "tenants", &opts)
		if err != nil {
			t.Fatal(err)
		}
		if err := set.Replace(t.Context(), map[string]int{"0": 0, "1": 0, "2": 0, "3": 0}); err != nil {
			t.Fatal(err)
		}
		run := func(ctx context.Context, work func(context.Context) error) error {
			return set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error {
				t.Serve(answerOK)
				return work(ctx)
			})
		}
		return workload{run, requestTo(t, n, set.Forward(keyInPath))}
	}
}

// The only worker beside two web processes keeps its work during the shutdown delay. If another worker
// stays, the work moves at once. No request fails in either case.
func TestService_WorkDuringDelay(t *testing.T) {
	for name, open := range map[string]func(*testing.T, *node.Node) workload{
		"Own": ownWorkload, "Calls": callWorkload, "Lead": leadWorkload, "Pool": poolWorkload, "Loop": loopWorkload,
		"Tasks": taskWorkload(task.Options{}), "PerKey": taskWorkload(task.Options{PerKey: true}),
	} {
		for _, alone := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/alone=%v", name, alone), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { checkWorkDuringDelay(t, open, alone, alone) })
			})
		}
	}
}

// A worker also keeps its partitions if the limit of the other worker leaves no room for them.
func TestService_PoolWithMaxDuringDelay(t *testing.T) {
	for limit, wantKept := range map[int]bool{2: true, 3: true, 4: false} {
		t.Run(fmt.Sprint("Max=", limit), func(t *testing.T) {
			open := func(t *testing.T, n *node.Node) workload { return limitedPoolWorkload(t, n, limit) }
			synctest.Test(t, func(t *testing.T) { checkWorkDuringDelay(t, open, false, wantKept) })
		})
	}
}

func checkWorkDuringDelay(t *testing.T, open func(*testing.T, *node.Node) workload, alone, wantKept bool) {
	c := nodetest.New(t, 3, &nodetest.Options{Shards: 2})
	c.AwaitSettled()
	loads := []workload{open(t, c.Node(0)), open(t, c.Node(1)), open(t, c.Node(2))}
	var running [2]atomic.Int32
	workOn := func(i int) func(context.Context) error {
		return func(ctx context.Context) error {
			return loads[i].run(ctx, func(ctx context.Context) error {
				running[i].Add(1)
				defer running[i].Add(-1)
				<-ctx.Done()
				return nil
			})
		}
	}
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	var tasks sync.WaitGroup
	tasks.Go(func() { serveUntil(ctx, t, c.Node(0), false, workOn(0)) }) // Stops after the signal.
	c.Await("the work", func() bool { return running[0].Load() > 0 })
	if !alone {
		go workOn(1)(t.Context()) // Stops with the test.
	}
	time.Sleep(10 * time.Second)
	before := running[0].Load()
	if wantKept && before == 0 {
		t.Error("got no callback before the signal")
	}

	signal()
	began := time.Now()
	for round := 0; time.Since(began) < defaultDelay-time.Second/2; round++ {
		if request := loads[round/4%2*2].request; request != nil { // through the worker, or a web process
			tasks.Go(func() { // Stops at the timeout.
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				if err := request(ctx, fmt.Sprint(round%4)); err != nil {
					t.Errorf("request %d: %v", round, err)
				}
			})
		}
		time.Sleep(250 * time.Millisecond)
	}
	here, there := running[0].Load(), running[1].Load()
	if wantKept && here != before {
		t.Errorf("got %d callbacks near the end of the delay, want all %d", here, before)
	}
	if !wantKept && (here > 0 || there == 0) {
		t.Errorf("got %d callbacks on the stopping worker and %d on the other worker, want all on the other", here, there)
	}
	tasks.Wait()
	if took, want := time.Since(began), defaultDelay+3*time.Second; took > want {
		t.Errorf("the stop took %v, want at most %v", took, want)
	}
}
