package main

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

type step int

const (
	stepOpen step = iota
	stepFill
	stepRun
	stepPut
	stepCount
	stepMemory
)

// timedPuts is the number of tasks whose start is timed.
const timedPuts = 200

type request struct {
	Step      step
	Setting   setting
	Dir, Bind string
	Join      []string
}

type reply struct {
	Running, Started int64
	Heap, Stack      float64
	Delays           []float64 // from Put to the start, in milliseconds
}

type tenant struct {
	Plan  string
	PutAt time.Time `json:",omitzero"`
}

// A child is one process of the cluster.
type child struct {
	ctx              context.Context
	set              *task.Set[tenant]
	running, started atomic.Int64

	mu     sync.Mutex // guards delays
	delays []float64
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
	case stepCount:
		c.mu.Lock()
		defer c.mu.Unlock()
		r = reply{Running: c.running.Load(), Started: c.started.Load(), Delays: c.delays}
	case stepMemory:
		runtime.GC()
		runtime.GC() // The second collection empties each sync.Pool.
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		r = reply{Heap: float64(m.HeapAlloc), Stack: float64(m.StackInuse)}
	}
	return r, err
}

func (c *child) open(q request) error {
	n, err := node.Open(c.ctx, node.Config{Name: q.Bind, Dir: q.Dir, Bind: q.Bind, Join: q.Join, Bootstrap: processes})
	if err != nil {
		return err
	}
	var opts task.Options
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
	return n.Ready(c.ctx)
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
	<-ctx.Done()
	return nil
}
