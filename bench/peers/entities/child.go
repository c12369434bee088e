//go:build linux

package main

import (
	"context"
	"math/rand/v2"
	"runtime"
	"runtime/pprof"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

const (
	childMode = "child"
	// fillCallers is the number of goroutines with which a cluster visits every key.
	fillCallers = 768
)

// counter is the state of a key. Both systems store it as JSON.
type counter struct{ Count int }

// A system is one member of oarlock or etcd.
type system interface {
	// increment adds one to a counter. Each caller makes one call at a time.
	increment(ctx context.Context, q *request, caller int, key string) error
	read(ctx context.Context, key string) (int, error)
}

type request struct {
	Op        string
	Index, Of int // the process's share
	Settings  settings

	From, Keys, Callers int
	For                 time.Duration
	Mutex               bool      // for etcd
	Alarm               time.Time // for oarlock
	Transfer            bool      // for oarlock: the increment is a debit of 1 and a message with a credit of 2
}

type reply struct {
	Added, Sum, Alarms, Active, Lists int
	Seconds, HeapMiB                  float64
}

type child struct {
	system
	oarlock oarlock
}

// serve answers requests until the standard input ends. It leaves closing to the exit.
func serve(ctx context.Context) error {
	defer pprof.StopCPUProfile()
	var c child
	return proc.Serve(func(q request) (reply, error) {
		began := time.Now()
		r, err := c.answer(ctx, &q)
		r.Seconds = time.Since(began).Seconds()
		return r, err
	})
}

func (c *child) answer(ctx context.Context, q *request) (r reply, err error) {
	switch q.Op {
	case "oarlock":
		c.system, err = &c.oarlock, c.oarlock.open(ctx, q.Settings, q.Index)
	case "etcd":
		c.system, err = openEtcd(ctx, q.Settings, q.Index)
	case "fill":
		r.Added, err = visit(q, func(key string) (int, error) { return 1, c.increment(ctx, q, 0, key) })
	case "sum":
		r.Sum, err = visit(q, func(key string) (int, error) { return c.read(ctx, key) })
	case "load":
		r.Added, err = c.load(ctx, q)
	case "evict":
		c.oarlock.restartServing(ctx)
	case "stats":
		return c.oarlock.stats(ctx)
	case "heap":
		r.HeapMiB = liveHeap()
	case "deliver":
		err = c.oarlock.awaitDelivery(ctx)
	case "keys":
		return c.oarlock.listKeys(ctx)
	}
	return r, err
}

// liveHeap returns the size of the live heap in MiB.
func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

func keyOf(i int) string { return "customer-" + strconv.Itoa(i) }

// visit calls f for this process's share of the keys, and adds up the results.
func visit(q *request, f func(key string) (int, error)) (int, error) {
	return withCallers(q, fillCallers, func(caller int) (sum int, err error) {
		for i := q.From + caller; i < q.Keys && err == nil; i += fillCallers {
			var n int
			n, err = f(keyOf(i))
			sum += n
		}
		return sum, err
	})
}

func (c *child) load(ctx context.Context, q *request) (int, error) {
	end := time.Now().Add(q.For)
	return withCallers(q, q.Callers, func(caller int) (calls int, err error) {
		for ; err == nil && time.Now().Before(end); calls++ {
			err = c.increment(ctx, q, caller, keyOf(rand.IntN(q.Keys)))
		}
		return calls, err
	})
}

// withCallers runs this process's share of the callers, and adds up their results.
func withCallers(q *request, callers int, f func(caller int) (int, error)) (int, error) {
	var g errgroup.Group
	var sum atomic.Int64
	for caller := q.Index; caller < callers; caller += q.Of {
		g.Go(func() error {
			n, err := f(caller)
			sum.Add(int64(n))
			return err
		})
	}
	err := g.Wait()
	return int(sum.Load()), err
}
