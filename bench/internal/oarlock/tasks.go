package oarlock

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/task"
)

// taskHost runs a member's share of a task set, and the HTTP server that routes requests to the tasks.
type taskHost struct {
	node    *node.Node
	member  harness.Member
	client  *http.Client
	server  http.Server
	running atomic.Int64
	serving sync.WaitGroup

	once     sync.Once
	startErr error
}

func newTaskHost(n *node.Node, m harness.Member) *taskHost {
	return &taskHost{node: n, member: m, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 512}}}
}

func (h *taskHost) addr() string { return h.member.Addr(h.member.Index, 1) }

func (h *taskHost) RunTasks(ctx context.Context) (int, error) {
	h.once.Do(func() { h.startErr = h.start(ctx) })
	return int(h.running.Load()), h.startErr
}

func (h *taskHost) start(ctx context.Context) error {
	set, err := task.Open[int](ctx, h.node, "bench", nil)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", h.addr())
	if err != nil {
		return err
	}
	h.server.Handler = set.Forward(func(r *http.Request) string { return r.URL.Path[1:] })
	h.node.ConfigureServer(&h.server)
	// These goroutines stop with the node and the server. An earlier failure fails the measurement.
	h.serving.Go(func() { _ = h.server.Serve(listener) })
	h.serving.Go(func() { _ = h.server.Serve(h.node.ForwardListener()) })
	h.serving.Go(func() { _ = set.Run(context.WithoutCancel(ctx), h.run) })
	if h.member.Index > 0 {
		return nil
	}
	keys := map[string]int{}
	for i := range harness.TaskKeys {
		keys[strconv.Itoa(i)] = i
	}
	return set.Replace(ctx, keys)
}

// run answers each request with the task's key.
func (h *taskHost) run(ctx context.Context, t *task.Task[int]) error {
	t.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, t.Key) }))
	h.running.Add(1)
	defer h.running.Add(-1)
	<-ctx.Done()
	return nil
}

func (h *taskHost) Request(ctx context.Context, key int) error {
	want := strconv.Itoa(key)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.addr()+"/"+want, nil)
	if err != nil {
		return err
	}
	response, err := h.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && string(body) != want {
		return fmt.Errorf("key %s answered %s: %q", want, response.Status, body)
	}
	return err
}

// stopServing must be called after the node has stopped.
func (h *taskHost) stopServing() {
	h.server.Close()
	h.serving.Wait()
}
