//go:build integration && unix

package sweep_test

import (
	"context"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/sweep"
)

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkLoop_EmptyDo reports the process's CPU time for a key, including its share of Keys.
func BenchmarkLoop_EmptyDo(b *testing.B) {
	n := harness.OpenCluster(b, 1)[0]
	keys := make([]string, 100_000)
	for i := range keys {
		keys[i] = strconv.Itoa(1_000_000 + i)
	}
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	var calls atomic.Int64
	l := sweep.Loop{Name: "empty", Every: time.Millisecond}
	l.Keys = func(context.Context) ([]string, error) { return keys, nil }
	l.Do = func(context.Context, sweep.Part, string) error {
		if calls.Add(1) == int64(b.N) {
			cancel()
		}
		return nil
	}
	b.ReportAllocs()
	b.ResetTimer()
	before := cpuTime(b)
	l.Run(ctx, n)
	b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/key")
}

// BenchmarkLoop_FailingKeys reports the cost of a round in which every second key fails until all are failing, and of
// the recovery. The figures for a key must not grow with the number of keys.
func BenchmarkLoop_FailingKeys(b *testing.B) {
	for _, failing := range []int{10_000, 100_000} {
		b.Run(strconv.Itoa(failing), func(b *testing.B) {
			for b.Loop() {
				failAndRecover(b, failing)
			}
		})
	}
}

func failAndRecover(b *testing.B, failing int) {
	n := harness.OpenCluster(b, 1)[0]
	keys := make([]string, 2*failing)
	for i := range keys {
		keys[i] = strconv.Itoa(1_000_000 + i)
	}
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	var isRepaired atomic.Bool
	l := sweep.Loop{Name: "failing", Every: 3650 * day}
	l.Keys = func(context.Context) ([]string, error) { return keys, nil }
	l.Do = func(_ context.Context, _ sweep.Part, key string) error {
		if key[len(key)-1]%2 == 0 || isRepaired.Load() {
			return nil
		}
		return errRefused
	}
	awaitFailing := func(want int) {
		for s := (sweep.Status{Failing: -1}); s.Failing != want; time.Sleep(100 * time.Millisecond) {
			s, _ = sweep.Get(ctx, n, l.Name)
		}
	}
	heap, cpu, writes := heapBytes(), cpuTime(b), revisions(b, n)
	go l.Run(ctx, n) // Stops with ctx.
	awaitFailing(failing)
	b.ReportMetric((heapBytes()-heap)/float64(failing), "heap-B/key")
	isRepaired.Store(true)
	awaitFailing(0)
	b.ReportMetric(float64(cpuTime(b)-cpu)/float64(failing)/1000, "cpu-µs/key")
	b.ReportMetric((revisions(b, n)-writes)/float64(failing)*1000, "writes/1000-keys")
}

func heapBytes() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func revisions(b *testing.B, n *node.Node) (sum float64) {
	for s := range n.Shards() {
		revision, err := s.Put(b.Context(), "revision", nil, nil)
		if err != nil {
			b.Fatal(err)
		}
		sum += float64(revision % 1e9)
	}
	return sum
}
