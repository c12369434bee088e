//go:build integration && nightly

package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
)

// BenchmarkLoop_Positions reports the CPU use of one node during a round whose calls only sleep. The difference between
// 16 and 4,096 partitions is the cost of storing more positions. With 4,096 calls at a time, every partition can advance
// in every second. Each iteration is one second.
//
//	go test -tags integration,nightly -run '^$' -bench Positions -benchtime 10x
func BenchmarkLoop_Positions(b *testing.B) {
	const keysInSecond = 4000
	keys := make([]string, 500_000)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	for _, concurrency := range []int{16, 4096} {
		for _, partitions := range []int{16, 4096} {
			b.Run(fmt.Sprintf("concurrency=%d/partitions=%d", concurrency, partitions), func(b *testing.B) {
				n := openNode(b)
				p, err := pool.Open(b.Context(), n, "workers", partitions)
				must(b, err)
				defer p.Close()
				var calls atomic.Int64
				l := sweep.Loop{Name: "slow", Every: decade, Pool: p, Concurrency: concurrency}
				l.Keys = func(context.Context) ([]string, error) { return keys, nil }
				l.Do = func(context.Context, sweep.Part, string) error {
					time.Sleep(time.Duration(concurrency) * time.Second / keysInSecond)
					calls.Add(1)
					return nil
				}
				ctx, cancel := context.WithCancel(b.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer cancel()
				running.Go(func() { l.Run(ctx, n) }) // Stops with ctx.
				await(b, "the start of the round", func() bool { return calls.Load() > 5*keysInSecond })

				calls.Store(0)
				before := cpuTime(b)
				for b.Loop() {
					time.Sleep(time.Second)
				}
				seconds := b.Elapsed().Seconds()
				b.ReportMetric(100*(cpuTime(b)-before).Seconds()/seconds, "%core")
				b.ReportMetric(float64(calls.Load())/seconds, "keys/s")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
