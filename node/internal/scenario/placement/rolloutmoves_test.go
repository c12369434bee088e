//go:build integration

package placement_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

// A holderLog has the nodes on which each shard, partition or key has run, in order.
type holderLog struct {
	mu    sync.Mutex // guards nodes
	nodes map[string][]int
}

// hold records a run on node i, and waits for its end.
func (h *holderLog) hold(ctx context.Context, unit string, i int) error {
	h.mu.Lock()
	h.nodes[unit] = append(h.nodes[unit], i)
	h.mu.Unlock()
	<-ctx.Done()
	return nil
}

// take returns the log, and begins a new log with the current holders.
func (h *holderLog) take() map[string][]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	taken := h.nodes
	h.nodes = map[string][]int{}
	for unit, nodes := range taken {
		h.nodes[unit] = []int{nodes[len(nodes)-1]}
	}
	return taken
}

// Restarts in place move each key and partition away and back, although the planners restart too.
func TestRollout_KeysReturn(t *testing.T) {
	const workers, units = 8, 30
	harness.Run(t, 1+workers, &nodetest.Options{Shards: 1, NoReplicas: workers}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, log := t.Context(), &holderLog{nodes: map[string][]int{}}
		keys := map[string]int{}
		for k := range units {
			keys[fmt.Sprint("key ", k)] = k
		}
		work := func(i int) { // The goroutines stop with the node.
			p, err := pool.Open(ctx, c.Node(i), "pool", units)
			harness.WantErr(t, "open the pool", err, nil)
			go p.Own(ctx, nil, func(ctx context.Context, part *pool.Partition) error {
				return log.hold(ctx, fmt.Sprint("partition ", part.Index()), i)
			})
			set, err := task.Open[int](ctx, c.Node(i), "set", &task.Options{PerKey: true})
			harness.WantErr(t, "open the set", err, nil)
			harness.WantErr(t, "fill the set", set.Replace(ctx, keys), nil)
			go set.Run(ctx, func(ctx context.Context, run *task.Task[int]) error { return log.hold(ctx, run.Key, i) })
		}
		for i := 1; i <= workers; i++ {
			work(i)
		}
		time.Sleep(10 * time.Second)
		if got := len(log.take()); got != 2*units {
			t.Fatalf("got %d keys and partitions, want %d", got, 2*units)
		}
		for i := 1; i <= workers; i++ {
			c.Shutdown(i)
			c.Restart(i)
			c.AwaitReady()
			work(i)
			time.Sleep(5 * time.Second)
		}
		for unit, nodes := range log.take() {
			if len(nodes) > 3 || nodes[0] != nodes[len(nodes)-1] {
				t.Errorf("%s: got the holders %v, want at most one other node and a return", unit, nodes)
			}
		}
	})
}

// Ephemeral nodes are replaced with a surge of one, and the shards make few detours.
func TestRollout_ShardMoves(t *testing.T) {
	tests := []struct {
		nodes    int
		wantMost float64
	}{{3, 1.7}, {8, 2.2}}
	for _, test := range tests[:harness.Scale(1, len(tests))] {
		t.Run(fmt.Sprint(test.nodes, "Nodes"), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: test.nodes, shards: 16, ephemeral: true}, func(t *testing.T, f *fleet) {
				log := &holderLog{nodes: map[string][]int{}}
				own := func(i int) {
					go f.Node(i).Own(t.Context(), nil, func(ctx context.Context, o node.Ownership) error { // Stops with the node.
						return log.hold(ctx, fmt.Sprint(o.Shard().ID()), i)
					})
				}
				for i := range test.nodes {
					own(i)
				}
				time.Sleep(15 * time.Second)
				log.take()
				for old := range test.nodes {
					added := f.Add(nil)
					own(added)
					f.awaitProbe(added)
					time.Sleep(5 * time.Second) // for the load balancer
					f.handOver(old)
					f.stop(old)
				}
				time.Sleep(15 * time.Second)
				holders, moves := log.take(), 0
				for _, nodes := range holders {
					moves += len(nodes) - 1
				}
				got := float64(moves) / float64(f.shards)
				t.Logf("%.2f moves for each shard: %v", got, holders)
				if got < 1 || got > test.wantMost {
					t.Errorf("got %.2f moves for each shard, want 1 to %v", got, test.wantMost)
				}
			})
		})
	}
}

// The waits for a preferred replica that never catches up end, and delay neither a failover nor a move
// to a better owner.
func TestRollout_StuckSuccessor(t *testing.T) {
	handOver := func(timeout time.Duration) func(*testing.T, *nodetest.Cluster, int) {
		return func(t *testing.T, c *nodetest.Cluster, owner int) {
			harness.WantErr(t, "hand over", c.Node(owner).HandOver(harness.Within(t, timeout)), nil)
		}
	}
	ownElsewhere := func(t *testing.T, c *nodetest.Cluster, owner int) {
		for _, i := range harness.Others(c, owner) {
			go c.Node(i).Own(t.Context(), nil, func(context.Context, node.Ownership) error { return nil }) // Stops with the node.
		}
	}
	handOverToWorker := func(t *testing.T, c *nodetest.Cluster, owner int) {
		ownElsewhere(t, c, owner)
		time.Sleep(100 * time.Millisecond) // Gossip shows the workers during the wait.
		handOver(time.Minute)(t, c, owner)
	}
	for name, test := range map[string]struct {
		act                 func(t *testing.T, c *nodetest.Cluster, owner int)
		wantLeast, wantMost time.Duration
	}{
		"Balancer":              {func(*testing.T, *nodetest.Cluster, int) {}, 25 * time.Second, 35 * time.Second},
		"HandOver":              {handOver(time.Minute), 3 * time.Second, 4 * time.Second},
		"ShortDeadline":         {handOver(10 * time.Second), 0, time.Second},
		"BetterOwner":           {ownElsewhere, 0, 5 * time.Second},
		"HandOverToBetterOwner": {handOverToWorker, 0, 2 * time.Second},
		"Crash":                 {func(_ *testing.T, c *nodetest.Cluster, owner int) { c.Kill(owner) }, 0, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			configure := func(_ int, c *node.Config) { c.Ephemeral, c.StallTimeout = true, 5*time.Minute }
			harness.Run(t, 3, &nodetest.Options{Shards: 3, Config: configure}, func(t *testing.T, c *nodetest.Cluster) {
				owner, stuck := c.AwaitOwner(1), c.Add(nil)
				c.AwaitReady()
				time.Sleep(6 * time.Second) // until the planner may use the node
				c.Disk(stuck).Stall()
				c.MayFail(stuck)
				defer c.Kill(stuck)
				go c.Node(owner).Drain(t.Context()) // Stops with the test.
				c.Await("a layout that prefers the new node", harness.Throttle(func() bool {
					return harness.ReplicasOf(c, owner, 1)[0] == c.Node(stuck).ID()
				}))
				began := time.Now()
				test.act(t, c, owner)
				c.Await("another owner", func() bool { return c.Owner(1) >= 0 && c.Owner(1) != owner })
				if took := time.Since(began); took < test.wantLeast || took > test.wantMost {
					t.Errorf("got another owner after %v, want %v to %v", took, test.wantLeast, test.wantMost)
				}
			})
		})
	}
}
