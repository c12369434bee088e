package task_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

func TestMain(m *testing.M) { harness.Main(m) }

type workFunc = func(context.Context, *task.Task[string]) error

// A fleet runs one set on the nodes of a cluster. It checks that the runs of a key never overlap, and
// that their tokens rise.
type fleet struct {
	*nodetest.Cluster
	t     *testing.T
	pool  string // for the next start; empty for shards, or perKey
	opts  task.Options
	work  workFunc
	woken bool // the test wakes tasks, so a run can have several calls

	mu        sync.Mutex // guards the fields below
	instances map[int]*instance
	runs      map[string][]*taskRun
}

type instance struct {
	set      *task.Set[string]
	pool     *pool.Pool
	handler  http.Handler
	server   *http.Server
	accepted atomic.Int64 // connections
}

type taskRun struct {
	*task.Task[string]
	node     int
	returned bool
}

func withFleet(t *testing.T, pool string, test func(*testing.T, *fleet)) {
	withCluster(t, 3, &nodetest.Options{Shards: 2}, pool, test)
}

func withCluster(t *testing.T, nodes int, o *nodetest.Options, pool string, test func(*testing.T, *fleet)) {
	harness.Run(t, nodes, o, func(t *testing.T, c *nodetest.Cluster) {
		test(t, &fleet{Cluster: c, t: t, pool: pool, work: echo, instances: map[int]*instance{}, runs: map[string][]*taskRun{}})
	})
}

// inBothPlacements runs a test on shards and in a pool.
func inBothPlacements(t *testing.T, test func(*testing.T, *fleet)) {
	t.Parallel()
	t.Run("Shards", func(t *testing.T) { withFleet(t, "", test) })
	t.Run("Pool", func(t *testing.T) { withFleet(t, "workers", test) })
}

// perKey stands for Options.PerKey in place of a pool's name.
const perKey = "per key"

// inAllPlacements also runs the test with PerKey.
func inAllPlacements(t *testing.T, test func(*testing.T, *fleet)) {
	inBothPlacements(t, test)
	t.Run("PerKey", func(t *testing.T) { withFleet(t, perKey, test) })
}

// echo answers each request with the task's value and the request's body.
func echo(ctx context.Context, t *task.Task[string]) error {
	t.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, t.Value, string(body))
	}))
	<-ctx.Done()
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startAll starts the set on all nodes, and waits until its partitions have found their places.
func (f *fleet) startAll() {
	for i := range f.Len() {
		f.start(i)
	}
	time.Sleep(5 * time.Second)
}

func (f *fleet) start(i int) {
	f.open(i)
	f.run(i)
}

func (f *fleet) run(i int) {
	set := f.at(i).set
	go set.Run(f.t.Context(), func(ctx context.Context, t *task.Task[string]) error { // Stops with the node.
		defer f.end(f.begin(i, t))
		return f.work(ctx, t)
	})
}

// open opens the set and serves its requests, but runs no tasks.
func (f *fleet) open(i int) *instance {
	n, in := f.Node(i), &instance{}
	var err error
	if f.pool != "" && f.pool != perKey {
		in.pool, err = pool.Open(f.t.Context(), n, f.pool, 6)
		must(f.t, err)
	}
	opts := f.opts
	opts.Pool, opts.PerKey = in.pool, f.pool == perKey
	in.set, err = task.Open[string](f.t.Context(), n, "tenants", &opts)
	must(f.t, err)
	in.handler = in.set.Forward(func(r *http.Request) string { return r.URL.Path[1:] })
	in.server = &http.Server{Handler: in.handler}
	in.server.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			in.accepted.Add(1)
		}
	}
	f.t.Cleanup(func() { in.server.Close() })
	n.ConfigureServer(in.server)
	go in.server.Serve(n.ForwardListener()) // Stops with the server.
	f.mu.Lock()
	defer f.mu.Unlock()
	f.instances[i] = in
	return in
}

func (f *fleet) at(i int) *instance {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.instances[i]
}

// stop stops a node in the order of package app.
func (f *fleet) stop(i int) {
	ctx := harness.Within(f.t, 30*time.Second)
	must(f.t, f.Node(i).HandOver(ctx))
	must(f.t, f.at(i).server.Shutdown(ctx))
	f.Shutdown(i)
}

func (f *fleet) restart(i int) {
	f.stop(i)
	f.Restart(i)
	f.start(i)
	f.AwaitReady()
	time.Sleep(3 * time.Second)
}

func (f *fleet) begin(i int, t *task.Task[string]) *taskRun {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, old := range f.runs[t.Key] {
		if !old.returned && (old.node == i || old.Check() == nil) {
			f.t.Errorf("key %s starts on node %d while it runs on node %d", t.Key, i, old.node)
		}
		if sameRun := f.woken && t == old.Task; !sameRun && t.Token() <= old.Token() {
			f.t.Errorf("key %s has token %d on node %d, after %d on node %d", t.Key, t.Token(), i, old.Token(), old.node)
		}
	}
	r := &taskRun{Task: t, node: i}
	f.runs[t.Key] = append(f.runs[t.Key], r)
	return r
}

func (f *fleet) end(r *taskRun) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r.returned = true
}

func (f *fleet) starts(key string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.runs[key])
}

// running returns the key's run that is in progress, or nil.
func (f *fleet) running(key string) *taskRun {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.runs[key] {
		if !r.returned && r.Check() == nil {
			return r
		}
	}
	return nil
}

func (f *fleet) awaitRun(key string) (r *taskRun) {
	f.t.Helper()
	f.Await("a run of "+key, func() bool {
		r = f.running(key)
		return r != nil
	})
	return r
}

func (f *fleet) put(key, value string) {
	f.t.Helper()
	must(f.t, f.at(0).set.Put(f.t.Context(), key, value))
}

// fill adds keys with the value "v", and waits until they run.
func (f *fleet) fill(count int) (keys []string) {
	for i := range count {
		key := fmt.Sprint("key-", i)
		f.put(key, "v")
		keys = append(keys, key)
	}
	for _, key := range keys {
		f.awaitRun(key)
	}
	return keys
}

func (f *fleet) request(i int, key, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	f.at(i).handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/"+key, strings.NewReader(body)))
	return w
}

func (f *fleet) wantAnswer(i int, key, body, want string) {
	f.t.Helper()
	if w := f.request(i, key, body); w.Code != http.StatusOK || w.Body.String() != want {
		f.t.Errorf("request for %s at node %d: got %d %.60q, want %.60q", key, i, w.Code, w.Body, want)
	}
}

func (f *fleet) wantStatus(i int, key string, want int) {
	f.t.Helper()
	if w := f.request(i, key, ""); w.Code != want {
		f.t.Errorf("request for %.60s at node %d: got %d %q, want %d", key, i, w.Code, w.Body, want)
	}
}

// load sends requests for the keys through a client that runs no tasks, until stop is called.
func (f *fleet) load(keys []string) (stop func()) {
	client := harness.AddClient(f.Cluster)
	f.open(client)
	ctx, cancel := context.WithCancel(f.t.Context())
	var senders sync.WaitGroup
	for _, key := range keys {
		senders.Go(func() { // Stops with ctx.
			for ; ctx.Err() == nil; time.Sleep(400 * time.Millisecond) {
				f.wantAnswer(client, key, "!", "v!")
			}
		})
	}
	return func() {
		cancel()
		senders.Wait()
	}
}

// inPool reports whether a task runs under a partition or with PerKey.
func inPool(t *task.Task[string]) bool {
	_, owned := t.Unwrap()[0].(node.Ownership)
	return !owned
}
