package harness

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// OwnEverywhere runs Own with the callback own(i) on every node i until stop is called.
func OwnEverywhere(t *testing.T, c *nodetest.Cluster, own func(i int) func(context.Context, node.Ownership) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for i := range c.Len() {
		wg.Go(func() { // stops when ctx ends and the callbacks have returned
			if err := c.Node(i).Own(ctx, nil, own(i)); !errors.Is(err, context.Canceled) {
				t.Errorf("own on node %d: got %v, want the cause of its context", i, err)
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// An OwnCounter counts the running callbacks of Own, and their peak on each node.
type OwnCounter struct {
	Mu      sync.Mutex // guards the fields below
	Running map[int]int
	Peak    map[int]int
	ByShard map[int]int // running callbacks per shard
}

// NewOwnCounter returns an OwnCounter with no callbacks.
func NewOwnCounter() *OwnCounter {
	return &OwnCounter{Running: map[int]int{}, Peak: map[int]int{}, ByShard: map[int]int{}}
}

// Own runs Own with the given Max on node i until stop is called or the node stops.
func (p *OwnCounter) Own(t *testing.T, c *nodetest.Cluster, i, most int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	n := c.Node(i)
	wg.Go(func() { // stops with ctx or the node
		err := n.Own(ctx, &node.OwnOptions{Max: most}, func(ctx context.Context, o node.Ownership) error {
			p.add(i, o.Shard().ID(), 1)
			<-ctx.Done()
			p.add(i, o.Shard().ID(), -1)
			return nil
		})
		if !errors.Is(err, context.Canceled) && !errors.Is(err, node.ErrClosed) {
			t.Errorf("own on node %d: %v", i, err)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func (p *OwnCounter) add(i, shard, d int) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	p.Running[i] += d
	p.Peak[i] = max(p.Peak[i], p.Running[i])
	p.ByShard[shard] += d
}

// Counts returns the number of running callbacks on each node.
func (p *OwnCounter) Counts(nodes int) []int {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	out := make([]int, nodes)
	for i := range out {
		out[i] = p.Running[i]
	}
	return out
}

// A SlowCallback counts callbacks of Own that take 5 s to stop, and their peak.
type SlowCallback struct{ Running, Peak atomic.Int32 }

// Run is the callback.
func (s *SlowCallback) Run(ctx context.Context, _ node.Ownership) error {
	if n := s.Running.Add(1); n > s.Peak.Load() {
		s.Peak.Store(n)
	}
	<-ctx.Done()
	time.Sleep(5 * time.Second)
	s.Running.Add(-1)
	return nil
}
