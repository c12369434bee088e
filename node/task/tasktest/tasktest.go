package tasktest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

const (
	setName = "tasktest"
	address = "tasktest:80"
)

// A Task is one key whose runs a test controls. Node, Do and Client are safe for concurrent use. Call
// the other methods from the test's own goroutine, because they may call t.Fatal.
type Task[T any] struct {
	t       testing.TB
	key     string
	node    *node.Node
	set     *task.Set[T]
	handler http.Handler
	client  *http.Client
	latest  *run // nil before the first Start
}

// New starts a node with the default configuration for a key. It must be called inside a
// testing/synctest bubble. When the test ends, the run is stopped and the node is closed.
func New[T any](t testing.TB, key string) *Task[T] {
	t.Helper()
	cluster := nodetest.New(t, 1, nil)
	cluster.AwaitReady()
	tt := &Task[T]{t: t, key: key, node: cluster.Node(0)}
	var err error
	tt.set, err = task.Open[T](t.Context(), tt.node, setName, nil)
	tt.check(err)
	tt.handler = tt.set.Forward(func(*http.Request) string { return key })
	tt.serve()
	t.Cleanup(func() {
		if tt.latest != nil {
			_ = tt.Stop() // A test that cares about the result calls Stop itself.
		}
	})
	return tt
}

// serve connects the client to the handler through a network in memory.
func (tt *Task[T]) serve() {
	var web nodetest.Web
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return web.DialContext(ctx, network, address)
	}
	tt.client = &http.Client{Transport: &http.Transport{DialContext: dial}}
	server, listener := &http.Server{Handler: tt.handler}, web.Listen(address)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // Stops in the cleanup, and only then.
	tt.t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
}

// Node returns the node. Pass it to the code under test, and use it to prepare and check records.
func (tt *Task[T]) Node() *node.Node { return tt.node }

// Do passes a request to the task's handler, and returns the complete response. As with
// task.Set.Forward, the request waits until the task serves, and gets 503 after the RequestTimeout.
// [httptest.NewRequest] makes a suitable request.
func (tt *Task[T]) Do(r *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	tt.handler.ServeHTTP(response, r)
	return response
}

// Client returns a client for streams and WebSockets. It sends every http:// request to the task,
// whatever the host.
func (tt *Task[T]) Client() *http.Client { return tt.client }

func (tt *Task[T]) check(err error) {
	tt.t.Helper()
	if err != nil {
		tt.t.Fatalf("tasktest: %v", err)
	}
}
