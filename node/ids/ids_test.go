package ids_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/nodetest"
)

const key = "oarlock/ids/orders"

func withCluster(t *testing.T, test func(*testing.T, *nodetest.Cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitSettled()
		test(t, c)
	})
}

func generator(t *testing.T, n *node.Node, o ids.Options) *ids.Generator {
	t.Helper()
	g, err := ids.New(n, "orders", &o)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func wantNext(t *testing.T, g *ids.Generator, want int64) {
	t.Helper()
	if got, err := g.Next(t.Context()); got != want || err != nil {
		t.Fatalf("Next: got %d, %v, want %d", got, err, want)
	}
}

// IDs stay unique and increase for each caller, through crashes, partitions and unknown outcomes.
func TestGenerator_UniqueUnderFaults(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		var (
			callers sync.WaitGroup
			seen    sync.Map
		)
		start := func(i int) {
			g := generator(t, c.Node(i), ids.Options{Block: 3 + i, Min: 500})
			for range 2 {
				callers.Go(func() {
					last := int64(499)
					for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
						call, cancel := context.WithTimeout(ctx, time.Second)
						id, err := g.Next(call)
						cancel()
						if err != nil {
							continue
						}
						if _, twice := seen.LoadOrStore(id, true); twice || id <= last {
							t.Errorf("got %d after %d; seen before: %v", id, last, twice)
						}
						last = id
					}
					if last < 500 {
						t.Errorf("node %d got no ID", i)
					}
				})
			}
		}
		for i := range 3 {
			start(i)
		}
		time.Sleep(time.Second)
		c.Isolate(c.AwaitOwner(1))
		time.Sleep(5 * time.Second)
		c.Heal()
		for i := range 3 {
			c.Kill(i)
		}
		for i := range 3 {
			c.Restart(i)
			start(i)
		}
		c.AwaitSettled()
		cancel()
		callers.Wait()
	})
}

// A block costs one write and needs no quorum afterwards.
func TestGenerator_Blocks(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		g := generator(t, c.Node(0), ids.Options{Min: 1})
		for id := range int64(2500) {
			wantNext(t, g, id+1)
		}
		rec, err := c.Node(0).Shard("orders").Get(t.Context(), key)
		if err != nil || rec.Version != 3 || string(rec.Value) != "3000" {
			t.Errorf("got %+v, %v, want 3000 after three writes", rec, err)
		}
		c.Isolate(0)
		for id := range int64(500) {
			wantNext(t, g, id+2501)
		}
		if id, err := g.Next(t.Context()); !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown) {
			t.Errorf("Next without a quorum: got %d, %v", id, err)
		}
		c.Heal()
		c.AwaitSettled()
		if id, err := g.Next(t.Context()); id <= 3000 || err != nil {
			t.Errorf("Next after healing: got %d, %v, want more than 3000", id, err)
		}
	})
}

// A sequence starts above the cluster's base, unless an option says where it starts.
func TestGenerator_Start(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		first, err := n.Shard("orders").Base(t.Context())
		if err != nil || first == 0 {
			t.Fatalf("Base: got %d, %v, want a base", first, err)
		}
		for _, test := range []struct {
			options ids.Options
			want    int64
		}{
			{ids.Options{}, int64(first) + 1},
			{ids.Options{Min: 1}, 1},
			{ids.Options{Min: 70_000}, 70_000},
			{ids.Options{NoJump: true}, 1},
			{ids.Options{NoJump: true, Min: 7}, 7},
		} {
			g := generator(t, n, test.options)
			for i := range int64(1500) {
				wantNext(t, g, test.want+i)
			}
			if _, err := n.Shard("orders").Delete(t.Context(), key); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Min raises a sequence and never lowers it. The end of the range is an error, not a wrap-around.
func TestGenerator_MinAndLimits(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		wantNext(t, generator(t, n, ids.Options{Block: 10, Min: 5}), 5)
		wantNext(t, generator(t, n, ids.Options{Block: 10, Min: 1000}), 1000)
		wantNext(t, generator(t, n, ids.Options{Block: 10, Min: 5}), 1010)
		last := generator(t, n, ids.Options{Block: 1, Min: math.MaxInt64})
		wantNext(t, last, math.MaxInt64)
		if id, err := last.Next(t.Context()); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("Next at the end: got %d, %v, want ErrInvalid", id, err)
		}

		_, err := ids.New(nil, "", &ids.Options{Block: -1, Min: -1})
		for _, field := range []string{"node =", "name =", "Options.Block", "Options.Min"} {
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), field) {
				t.Errorf("New: got %v, want ErrInvalid naming %s", err, field)
			}
		}
	})
}
