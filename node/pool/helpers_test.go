package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// A fleet is a cluster whose nodes can work in the pool "p". Node 0 has the replicas, unless the
// options say otherwise. Every callback is checked: each key of testKeys has one trusted holder at
// most, and its tokens rise.
type fleet struct {
	*nodetest.Cluster
	t *testing.T

	mu      sync.Mutex // guards the fields below
	running map[*Partition]int
	starts  int
}

// withFleet runs f in virtual time, with two shards and the given number of nodes without replicas.
func withFleet(t *testing.T, replicas, clients int, f func(*testing.T, *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, replicas+clients, &nodetest.Options{Shards: 2, NoReplicas: clients})
		c.AwaitReady()
		f(t, &fleet{Cluster: c, t: t, running: map[*Partition]int{}})
	})
}

func webAddr(i int) string { return fmt.Sprintf("web-%d:80", i) }

func testKeys() []string { return strings.Fields("a b c d e f g h i j k l") }

// A job is a call of Own in the background.
type job struct {
	*Pool
	cancel context.CancelFunc
	wait   func() error // returns the result of Own
}

func (f *fleet) open(i, size int) *Pool {
	f.t.Helper()
	p, err := Open(f.t.Context(), f.Node(i), "p", size)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(p.Close)
	return p
}

// work makes node i a worker. A nil fn waits for its context to end.
func (f *fleet) work(i, size int, o *OwnOptions, fn func(context.Context, *Partition) error) job {
	f.t.Helper()
	p, result := f.open(i, size), make(chan error, 1)
	ctx, cancel := context.WithCancel(f.t.Context())
	go func() {
		result <- p.Own(ctx, o, func(ctx context.Context, part *Partition) error {
			defer f.record(i, part)()
			if fn != nil {
				return fn(ctx, part)
			}
			<-ctx.Done()
			return nil
		})
	}()
	j := job{p, cancel, sync.OnceValue(func() error { return <-result })}
	f.t.Cleanup(func() { j.wait() })
	return j
}

func (f *fleet) record(i int, part *Partition) (end func()) {
	for _, key := range testKeys() {
		if part.Contains(key) && part.Check() == nil {
			f.Track(key, part)
		}
	}
	return f.count(i, part)
}

// count counts a callback as running until end is called.
func (f *fleet) count(i int, part *Partition) (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running[part] = i
	f.starts++
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.running, part)
	}
}

// counts returns how many callbacks each node runs for partitions of the given size, sorted.
func (f *fleet) counts(size int) (counts []int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	byNode := map[int]int{}
	for part, i := range f.running {
		if part.Of() == size && part.Context(context.Background()).Err() == nil {
			byNode[i]++
		}
	}
	for _, n := range byNode {
		counts = append(counts, n)
	}
	slices.Sort(counts)
	return counts
}

// awaitCounts waits until the workers run these numbers of partitions, and returns how long it took.
func (f *fleet) awaitCounts(size int, want ...int) time.Duration {
	f.t.Helper()
	began := time.Now()
	for !slices.Equal(f.counts(size), want) {
		time.Sleep(10 * time.Millisecond)
		if time.Since(began) > time.Minute {
			f.t.Fatalf("got counts %v of %d partitions, want %v", f.counts(size), size, want)
		}
	}
	return time.Since(began)
}

// takeStarts returns the number of callbacks that began since the last call.
func (f *fleet) takeStarts() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.starts
	f.starts = 0
	return n
}

func (f *fleet) plan() Plan {
	f.t.Helper()
	plan, err := Describe(f.t.Context(), f.Node(0), "p")
	if err != nil {
		f.t.Fatal(err)
	}
	return plan
}

func (f *fleet) withReason(reason Reason) (n int) {
	for _, a := range f.plan().Partitions {
		if a.Reason == reason {
			n++
		}
	}
	return n
}

// wantIdle checks that nothing is written to the log, and no callback starts, for a while.
func (f *fleet) wantIdle() {
	f.t.Helper()
	time.Sleep(2 * time.Second)
	before := f.Node(0).Stats().Entries
	f.takeStarts()
	time.Sleep(12 * time.Second)
	if entries, starts := f.Node(0).Stats().Entries-before, f.takeStarts(); entries != 0 || starts != 0 {
		f.t.Errorf("an idle pool made %d log entries and started %d callbacks", entries, starts)
	}
}
