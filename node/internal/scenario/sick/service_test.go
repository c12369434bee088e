//go:build integration

package sick_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

const shards = 3

// A service makes a guarded write twice a second for each shard, and for each partition of a pool
// with one partition for each node.
type service struct {
	*nodetest.Cluster
	t       *testing.T
	log     harness.Log
	running sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	units  map[string]*unit
	starts int // of callbacks
}

// A unit is a shard or a partition.
type unit struct {
	node    int // that wrote last
	written time.Time
	gap     time.Duration // the longest time between two writes
}

// run runs f with three nodes that have replicas, and the given number that have none.
func run(t *testing.T, workers int, f func(*testing.T, *service)) {
	s := &service{units: map[string]*unit{}}
	o := &nodetest.Options{Shards: shards, NoReplicas: workers, Config: func(i int, c *node.Config) {
		if i == 1 {
			c.Logger = s.log.Logger(hclog.Info)
		}
	}}
	harness.Run(t, 3+workers, o, func(t *testing.T, c *nodetest.Cluster) {
		s.Cluster, s.t = c, t
		t.Cleanup(s.running.Wait)
		for i := range c.Len() {
			s.start(i)
			time.Sleep(100 * time.Millisecond) // Node 0 leads the planner.
		}
		time.Sleep(8 * time.Second)
		s.reset()
		if len(s.units) != shards+c.Len() || s.on(0) != 2 {
			t.Fatalf("got %d units, of which %d are on node 0", len(s.units), s.on(0))
		}
		f(t, s)
	})
}

func (s *service) start(i int) {
	ctx, n := s.t.Context(), s.Node(i)
	s.running.Go(func() {
		_ = n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error {
			return s.work(ctx, i, fmt.Sprint("shard ", o.Shard().ID()), o.Shard().Guarded(o))
		})
	})
	s.running.Go(func() {
		p, err := pool.Open(ctx, n, "p", s.Len())
		if err != nil {
			return // The node was killed.
		}
		defer p.Close()
		_ = p.Own(ctx, nil, func(ctx context.Context, part *pool.Partition) error {
			return s.work(ctx, i, fmt.Sprint("partition ", part.Index()), part.Shard().Guarded(part))
		})
	})
}

func (s *service) work(ctx context.Context, i int, name string, shard *node.Shard) error {
	s.mu.Lock()
	s.starts++
	if s.units[name] == nil {
		s.units[name] = &unit{}
	}
	u := s.units[name]
	s.mu.Unlock()
	for tick := time.Tick(time.Second / 2); ; {
		if _, err := shard.Put(ctx, name, nil, nil); err == nil {
			s.mu.Lock()
			*u = unit{i, time.Now(), max(u.gap, time.Since(u.written))}
			s.mu.Unlock()
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return nil
		}
	}
}

// reset forgets the gaps, and returns the number of callbacks that began since the last call.
func (s *service) reset() (starts int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		u.gap = 0
	}
	starts, s.starts = s.starts, 0
	return starts
}

// on returns the number of units that node i wrote last.
func (s *service) on(i int) (count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.units {
		if u.node == i {
			count++
		}
	}
	return count
}

func (s *service) wantGaps(prefix string, limit time.Duration) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, u := range s.units {
		if gap := max(u.gap, time.Since(u.written)); gap > limit && strings.HasPrefix(name, prefix) {
			s.t.Errorf("%s, last on node %d, was not written for %v, want at most %v", name, u.node, gap, limit)
		}
	}
}

// A fault afflicts node i, and returns after one cycle. It is called repeatedly.
type fault func(s *service, i int)

func (s *service) afflict(f fault, i int, d time.Duration) {
	for began := time.Now(); time.Since(began) < d; {
		f(s, i)
	}
}

func slowLinks(d time.Duration) fault {
	return func(s *service, i int) {
		for _, k := range harness.Others(s.Cluster, i) {
			s.Delay(i, k, d, 0)
		}
		time.Sleep(5 * time.Second)
	}
}

func lossyLinks(p float64) fault {
	return func(s *service, i int) {
		for _, k := range harness.Others(s.Cluster, i) {
			s.Loss(i, k, p)
		}
		time.Sleep(5 * time.Second)
	}
}

// cycle returns a fault that is on and off in turn.
func cycle(begin fault, on time.Duration, end fault, off time.Duration) fault {
	return func(s *service, i int) {
		begin(s, i)
		time.Sleep(on)
		end(s, i)
		time.Sleep(off)
	}
}

func (s *service) restart(i int) {
	s.Restart(i)
	s.start(i)
}

func (s *service) rejoin(int) { s.Heal() }

func fullDisk(s *service, i int) {
	s.Disk(i).Low(true)
	time.Sleep(5 * time.Second)
}

func slowDisk(d time.Duration) fault {
	return func(s *service, i int) {
		s.Disk(i).Slow(d)
		time.Sleep(5 * time.Second)
	}
}
