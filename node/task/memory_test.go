//go:build !race

package task_test

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// memoryInUse returns the KiB of the heap and of all stacks.
func memoryInUse() (heap, stacks float64) {
	for range 3 { // Each collection halves a stack at most once.
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1024, float64(m.StackInuse) / 1024
}

// A waiting task keeps a stack of 4 KiB, and under 2 KiB of heap. If the library's frames
// below the task's function grow, Go no longer shrinks the stack from 8 KiB. The race detector needs larger frames.
func TestRun_MemoryOfAWaitingTask(t *testing.T) {
	const maxHeap, maxStack = 2.5, 4.5 // in KiB, with room for what the node allocates meanwhile
	for name, returns := range map[string]bool{"InASelect": false, "ForAWakeUp": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // Package harness would run other tests in parallel.
				heap, stack := measureTask(t, returns)
				t.Logf("a task takes %.2f KiB of heap and %.2f KiB of stack", heap, stack)
				if heap > maxHeap || stack > maxStack {
					t.Errorf("want at most %v KiB of heap and %v KiB of stack", maxHeap, maxStack)
				}
			})
		})
	}
}

// measureTask returns the KiB of a task whose function either returns or blocks.
func measureTask(t *testing.T, returns bool) (heap, stack float64) {
	const tasks = 2000
	type tenant struct{ Plan, Region, Endpoint, Contact string }
	c := nodetest.New(t, 1, &nodetest.Options{Shards: 1})
	all := map[string]tenant{}
	for i := range tasks {
		all[fmt.Sprint("tenant-", i)] = tenant{Plan: "gold"}
	}
	set, err := task.Open[tenant](t.Context(), c.Node(0), "tenants", nil)
	if err == nil {
		err = set.Replace(t.Context(), all)
	}
	if err != nil {
		t.Fatal(err)
	}
	heapBefore, stacksBefore := memoryInUse()
	var called atomic.Int64
	rows := make(chan int)
	go set.Run(t.Context(), func(ctx context.Context, _ *task.Task[tenant]) error { // Stops with the test.
		growStack(5)
		called.Add(1)
		if returns {
			return nil
		}
		select { // A select needs more stack than a receive.
		case <-rows:
		case <-ctx.Done():
		}
		return nil
	})
	c.Await("all tasks", func() bool { return called.Load() == tasks })
	time.Sleep(time.Second)
	heap, stacks := memoryInUse()
	return (heap - heapBefore) / tasks, (stacks - stacksBefore) / tasks
}

// growStack uses a KiB of stack for each level, as a task does while it loads its state.
//
//go:noinline
func growStack(levels int) byte {
	var frame [1024]byte
	if levels > 0 {
		frame[levels] = growStack(levels - 1)
	}
	return frame[levels]
}
