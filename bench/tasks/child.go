package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// A step keeps its number and its fields, because -against sends it to the children of other versions.
type step int

const (
	stepOpen step = iota
	stepFill
	stepRun
	stepPut
	stepCount
	stepMemory
	stepDemand
	stepHandOver
	stepMoves
	stepPutOne
)

// timedPuts is the number of tasks whose start is timed.
const timedPuts = 200

type request struct {
	Step       step
	Setting    setting
	Dir, Bind  string
	Join       []string
	NoReplicas bool
}

type reply struct {
	Running, Started int64
	Heap, Stack      float64
	Delays           []float64     // from Put to the start, or of first requests, in milliseconds
	CPU              time.Duration // of the process so far
	Changes          []change      // since the last stepMoves
}

// A change is the start or the stop of a task. All processes read the same clock.
type change struct {
	Key     string
	At      time.Time
	Stopped bool
}

type tenant struct {
	Plan  string
	PutAt time.Time `json:",omitzero"`
}

// A child is one process of the cluster.
type child struct {
	ctx              context.Context
	node             *node.Node
	setting          setting
	set              *task.Set[tenant]
	running, started atomic.Int64
	puts             atomic.Int64 // of stepPutOne

	mu      sync.Mutex // guards delays and changes
	delays  []float64
	changes []change
}

func (c *child) handle(q request) (r reply, err error) {
	switch q.Step {
	case stepOpen:
		err = c.open(q)
	case stepFill:
		all := map[string]tenant{}
		for i := range q.Setting.Tasks {
			all[fmt.Sprint("tenant-", i)] = tenant{Plan: "gold"}
		}
		err = c.set.Replace(c.ctx, all)
	case stepRun:
		go func() { _ = c.set.Run(c.ctx, c.work) }() // Stops with the process. The parent notices missing tasks.
	case stepPut:
		for i := 0; i < timedPuts && err == nil; i++ {
			err = c.set.Put(c.ctx, fmt.Sprint("timed-", i), tenant{PutAt: time.Now()})
		}
	case stepPutOne:
		err = c.set.Put(c.ctx, fmt.Sprint("single-", c.puts.Add(1)), tenant{})
	case stepCount:
		c.mu.Lock()
		defer c.mu.Unlock()
		r = reply{Running: c.running.Load(), Started: c.started.Load(), Delays: c.delays, CPU: cpuTime()}
	case stepMemory:
		runtime.GC()
		runtime.GC() // The second collection empties each sync.Pool.
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		r = reply{Heap: float64(m.HeapAlloc), Stack: float64(m.StackInuse)}
	case stepDemand:
		r.Delays, err = c.demand()
	case stepHandOver:
		err = c.node.HandOver(c.ctx)
	case stepMoves:
		c.mu.Lock()
		defer c.mu.Unlock()
		r.Changes = c.changes
		c.changes = nil
	}
	return r, err
}

func (c *child) open(q request) error {
	config := node.Config{Name: q.Bind, Dir: q.Dir, Bind: q.Bind, Join: q.Join, NoReplicas: q.NoReplicas}
	if !q.NoReplicas {
		config.Bootstrap = processes
	}
	n, err := node.Open(c.ctx, config)
	if err != nil {
		return err
	}
	c.node, c.setting = n, q.Setting
	opts := task.Options{PerKey: q.Setting.PerKey, OnDemand: q.Setting.OnDemand}
	if q.Setting.Partitions > 0 {
		opts.Pool, err = pool.Open(c.ctx, n, "workers", q.Setting.Partitions)
	}
	if err != nil {
		return err
	}
	c.set, err = task.Open[tenant](c.ctx, n, "tenants", &opts)
	if err != nil {
		return err
	}
	if q.Setting.OnDemand {
		go func() { _ = http.Serve(n.ForwardListener(), c.forwarder()) }() // Stops with the process.
	}
	return n.Ready(c.ctx)
}

func (c *child) forwarder() http.Handler {
	return c.set.Forward(func(r *http.Request) string { return r.URL.Path })
}

// demand times one request for each new key, from an HTTP client of this process.
func (c *child) demand() (delays []float64, _ error) {
	server := httptest.NewServer(c.forwarder())
	defer server.Close()
	for i := range c.setting.Tasks {
		began := time.Now()
		response, err := server.Client().Get(fmt.Sprint(server.URL, "/room-", i))
		if err != nil {
			return nil, err
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("request %d: %s", i, response.Status)
		}
		delays = append(delays, time.Since(began).Seconds()*1000)
	}
	return delays, nil
}

func (c *child) work(ctx context.Context, t *task.Task[tenant]) error {
	if !t.Value.PutAt.IsZero() {
		c.mu.Lock()
		c.delays = append(c.delays, time.Since(t.Value.PutAt).Seconds()*1000)
		c.mu.Unlock()
	}
	c.started.Add(1)
	c.running.Add(1)
	defer c.running.Add(-1)
	if c.setting.OnDemand {
		t.Serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	}
	if c.setting.PerKey {
		c.record(change{Key: t.Key, At: time.Now()})
		<-t.Stopping()
		c.record(change{Key: t.Key, At: time.Now(), Stopped: true})
	}
	<-ctx.Done()
	return nil
}

func (c *child) record(x change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes = append(c.changes, x)
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // It fails only for bad arguments.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
