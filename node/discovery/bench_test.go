//go:build unix

package discovery_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
)

const (
	benchInstances = 5000
	benchRate      = 100 // changes a second
	benchPhase     = 2 * time.Second
)

// BenchmarkChurn measures one service of 5,000 instances on three nodes in this process, with real
// sockets and disks. Each iteration is an idle phase, followed by a phase with 100 changes a second.
// In both, every node keeps the full list and picks from it 100 times a second.
//
//	go test -run '^$' -bench Churn -benchtime 5x ./node/discovery
func BenchmarkChurn(b *testing.B) {
	nodes := openNodes(b)
	ctx, cancel := context.WithCancel(b.Context())
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()

	start := time.Now()
	for i := range benchInstances {
		background.Go(func() { benchRegister(ctx, nodes[i%len(nodes)], "steady", i) })
	}
	var lists []*discovery.List
	for _, n := range nodes {
		l := benchWatch(b, n, nil)
		awaitList(ctx, l, func(all []discovery.Instance) bool { return len(all) == benchInstances })
		lists = append(lists, l)
	}
	registered := time.Since(start)
	for _, l := range lists {
		background.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second / benchRate) {
				pickOnce(l)
			}
		})
	}

	// The filter keeps the cost of looking for each change small.
	observer := benchWatch(b, nodes[0], &discovery.WatchOptions{Tags: map[string]string{"kind": "churn"}})
	var idle, busy []float64
	var delays []time.Duration
	for b.Loop() {
		idle = append(idle, cpuUse(func() { time.Sleep(benchPhase) }))
		busy = append(busy, cpuUse(func() { delays = append(delays, churn(ctx, nodes[1:], observer)...) }))
	}
	for i, l := range lists {
		if got, lost := len(l.Instances()), nodes[i].Stats().SessionsLost; got < benchInstances || lost > 0 {
			b.Errorf("node %d: %d instances, %d sessions lost", i, got, lost)
		}
	}

	slices.Sort(delays)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(registered.Seconds(), "register-all-s")
	b.ReportMetric(delays[len(delays)/2].Seconds()*1e3, "p50-ms")
	b.ReportMetric(delays[len(delays)*99/100].Seconds()*1e3, "p99-ms")
	b.ReportMetric(median(idle), "idle-cores")
	b.ReportMetric(median(busy), "churn-cores")
	b.ReportMetric(meanSeconds(1_000_000, func() { pickOnce(lists[0]) })*1e9, "pick-ns")
	b.ReportMetric(meanSeconds(20, func() {
		if status, body := get(nodes[0], "/services/orders"); status != http.StatusOK {
			b.Fatal(body)
		}
	})*1e3, "lookup-ms")
	b.Logf("cores by round: idle %.3f, churn %.3f", idle, busy)
}

// churn lists and delists instances for one phase, at a fixed rate. It returns the time from each
// call of Register, and from each cancellation, until the observer showed the change.
func churn(ctx context.Context, nodes []*node.Node, observer *discovery.List) []time.Duration {
	const gap = time.Second / benchRate
	delays := make([]time.Duration, benchPhase/gap)
	start := time.Now()
	var wg sync.WaitGroup
	for i := 0; i < len(delays); i += 2 {
		change := func(i int, listed bool, addr string, do func()) {
			time.Sleep(time.Until(start.Add(time.Duration(i) * gap)))
			begun := time.Now()
			do()
			awaitList(ctx, observer, func(all []discovery.Instance) bool {
				return slices.Contains(addrs(all), addr) == listed
			})
			delays[i] = time.Since(begun)
		}
		wg.Go(func() {
			ctx, cancel := context.WithCancel(ctx)
			n, addr := nodes[i/2%len(nodes)], benchAddr("churn", i)
			change(i, true, addr, func() { wg.Go(func() { benchRegister(ctx, n, "churn", i) }) })
			change(i+1, false, addr, cancel)
		})
	}
	wg.Wait()
	return delays
}

func openNodes(b *testing.B) (nodes []*node.Node) {
	var join []string
	for i := range 3 {
		n, err := node.Open(b.Context(), node.Config{
			Name: fmt.Sprint("node-", i), Dir: b.TempDir(), Bind: "127.0.0.1:0", Join: join, Bootstrap: 3, Shards: 1,
		})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { n.Close() })
		nodes, join = append(nodes, n), append(join, n.Addr())
	}
	for _, n := range nodes {
		if err := n.Ready(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	return nodes
}

func benchAddr(kind string, i int) string { return fmt.Sprintf("%s-%d.test:80", kind, i) }

func benchRegister(ctx context.Context, n *node.Node, kind string, i int) {
	s := discovery.Service{Name: "orders", Addr: benchAddr(kind, i), Tags: map[string]string{"kind": kind}}
	discovery.Register(ctx, n, s, &discovery.RegisterOptions{Linger: time.Nanosecond})
}

func benchWatch(b *testing.B, n *node.Node, o *discovery.WatchOptions) *discovery.List {
	l, err := discovery.Watch(b.Context(), n, "orders", o)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(l.Close)
	return l
}

func awaitList(ctx context.Context, l *discovery.List, ok func([]discovery.Instance) bool) {
	for changed := l.Changed(); !ok(l.Instances()); changed = l.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func pickOnce(l *discovery.List) {
	if _, done, err := l.Pick(); err == nil {
		done(true)
	}
}

// cpuUse returns how many cores the process used on average while f ran.
func cpuUse(f func()) float64 {
	used := func() int64 {
		var usage syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
		return usage.Utime.Nano() + usage.Stime.Nano()
	}
	start, before := time.Now(), used()
	f()
	return float64(used()-before) / float64(time.Since(start))
}

func meanSeconds(runs int, f func()) float64 {
	start := time.Now()
	for range runs {
		f()
	}
	return time.Since(start).Seconds() / float64(runs)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
