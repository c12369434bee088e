//go:build integration && unix

package sweep_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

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
