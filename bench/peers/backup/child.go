//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

// batchRecords is the number of records in one transaction of the fill, which is both systems'
// limit.
const batchRecords = 128

// A system is one member of oarlock or etcd.
type system interface {
	open(ctx context.Context) error
	put(ctx context.Context, shard int, keys []string, values [][]byte) error
	has(ctx context.Context, shard int, key string) bool
	// hold takes leases that last until the process ends, and lost counts those that it has lost.
	hold(ctx context.Context) error
	lost() uint64
	backup(ctx context.Context, w io.Writer) error
	// restore works without open.
	restore(ctx context.Context, file, dir string) error
	// count returns the number of filled records in a restored directory.
	count(ctx context.Context, dir string) (int, error)
}

type request struct{ Op, File, Dir string }

type reply struct {
	Seconds, MiB        float64
	FileMiB, WrittenMiB float64
	Lost                uint64
}

func (r reply) String() string {
	return fmt.Sprintf("%.1f s, %.0f MiB, %d leases lost", r.Seconds, r.MiB, r.Lost)
}

// serve answers requests until the standard input ends. It leaves closing to the exit.
func serve(ctx context.Context, s settings) error {
	var sys system = &oarlock{s: s}
	if s.child == "etcd" {
		sys = &etcd{s: s}
	}
	return proc.Serve(func(q request) (reply, error) { return answer(ctx, s, sys, q) })
}

func answer(ctx context.Context, s settings, sys system, q request) (r reply, err error) {
	switch q.Op {
	case "open":
		return r, sys.open(ctx)
	case "fill":
		return r, fill(ctx, s, sys)
	case "settle":
		settle()
		return r, nil
	case "load":
		go write(ctx, s, sys) // stops with the process
		return r, sys.hold(ctx)
	case "lost":
		return reply{Lost: sys.lost()}, nil
	case "backup":
		return backup(ctx, sys, q.File)
	}
	r, err = measure(func() error { return sys.restore(ctx, q.File, q.Dir) })
	if err != nil {
		return r, err
	}
	if n, err := sys.count(ctx, q.Dir); err != nil || n != s.records() {
		return r, fmt.Errorf("found %d of %d records: %v", n, s.records(), err)
	}
	return r, nil
}

// fill writes this member's share of the records. Consecutive batches go to consecutive shards.
func fill(ctx context.Context, s settings, sys system) error {
	var g errgroup.Group
	g.SetLimit(2)
	for batch := s.index; batch*batchRecords < s.records(); batch += members {
		g.Go(func() (err error) {
			var keys []string
			var values [][]byte
			for i := batch * batchRecords; i < min((batch+1)*batchRecords, s.records()); i++ {
				value := make([]byte, s.value)
				_, _ = rand.Read(value) // It never fails.
				keys, values = append(keys, fmt.Sprintf("data/%09d", i)), append(values, value)
			}
			// An interrupted run, or an attempt that timed out, may have written the batch.
			shard := 1 + batch%shards
			for range 10 {
				if sys.has(ctx, shard, keys[0]) {
					return nil
				}
				err = sys.put(ctx, shard, keys, values)
				if err == nil {
					break
				}
				time.Sleep(time.Second)
			}
			return err
		})
	}
	return g.Wait()
}

// settle waits until the process uses less than a tenth of a core, for at most 30 s.
func settle() {
	cpu := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // It fails only for a bad argument.
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	for range 30 {
		before := cpu()
		time.Sleep(time.Second)
		if cpu()-before < time.Second/10 {
			return
		}
	}
}

func write(ctx context.Context, s settings, sys system) {
	for i := 0; ctx.Err() == nil; i++ {
		_ = sys.put(ctx, 1+i%shards, []string{fmt.Sprint("load/", s.index)}, [][]byte{[]byte("x")}) // It is only load.
		time.Sleep(20 * time.Millisecond)
	}
}

func backup(ctx context.Context, sys system, path string) (reply, error) {
	f, err := os.Create(path)
	if err != nil {
		return reply{}, err
	}
	defer f.Close()
	r, err := measure(func() error { return errors.Join(sys.backup(ctx, f), f.Sync()) })
	size, _ := f.Seek(0, io.SeekCurrent)
	r.FileMiB = float64(size) / (1 << 20)
	return r, err
}

// measure returns the duration of f, the largest rise in memory, and what the process wrote to files.
// It first returns free memory to the system, so that f cannot reuse it unnoticed.
func measure(f func() error) (reply, error) {
	debug.FreeOSMemory()
	before, err := harness.Memory()
	if err != nil {
		return reply{}, err
	}
	peak := before
	var done atomic.Bool
	sampled := make(chan struct{})
	go func() { // stops when f has returned
		defer close(sampled)
		for ; !done.Load(); time.Sleep(5 * time.Millisecond) {
			now, _ := harness.Memory() // The same call has succeeded above.
			peak = max(peak, now)
		}
	}()
	began, written := time.Now(), writtenBytes()
	err = f()
	took := time.Since(began)
	done.Store(true)
	<-sampled
	return reply{
		Seconds: took.Seconds(), MiB: float64(peak-before) / (1 << 20),
		WrittenMiB: float64(writtenBytes()-written) / (1 << 20),
	}, err
}

// writtenBytes returns how much the process has written to files, or 0 if that is unknown.
// harness.WrittenTo would also count the members' writes.
func writtenBytes() (n int64) {
	text, _ := os.ReadFile("/proc/self/io")
	_, rest, _ := strings.Cut(string(text), "write_bytes:")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
