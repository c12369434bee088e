//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// waiting returns the shards that any node's Status lists as waiting for a slot.
func waiting(c *nodetest.Cluster) (shards []int) {
	for _, n := range c.Nodes() {
		for _, s := range n.Status().Shards {
			if s.Waits {
				shards = append(shards, s.Shard)
			}
		}
	}
	return shards
}

func tokens(c *nodetest.Cluster, shards int) (all []node.Token) {
	for shard := 1; shard <= shards; shard++ {
		if i := c.Owner(shard); i >= 0 {
			if o, ok := c.Node(i).ShardAt(shard).Owned(); ok {
				all = append(all, o.Token())
			}
		}
	}
	return all
}

// Shards beyond a node's Max move to nodes with capacity, including new and restarted ones. Without
// capacity they wait, and Status lists them. No node ever exceeds its Max, and nothing moves once
// every shard has a slot.
func TestOwnOptions_Max(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		const shards = 4
		c := nodetest.New(t, 3, &nodetest.Options{Shards: shards})
		c.AwaitReady()
		p := harness.NewOwnCounter()
		await := func(what string, want ...int) {
			t.Helper()
			waits := shards
			for _, n := range want {
				waits -= n
			}
			c.Await(what, func() bool {
				return cmp.Equal(p.Counts(3), want) && len(waiting(c)) == waits && len(tokens(c, shards)) == shards
			})
			before := tokens(c, shards)
			time.Sleep(harness.UnderRace(20*time.Second, 5*time.Second))
			if diff := cmp.Diff(before, tokens(c, shards)); diff != "" || !cmp.Equal(p.Counts(3), want) {
				t.Errorf("%s: shards go on moving; %v run now (-tokens +tokens 20 s later):\n%s", what, p.Counts(3), diff)
			}
		}
		p.Own(t, c, 0, 1)
		await("one place in all", 1, 0, 0)
		p.Own(t, c, 1, 2)
		await("three places", 1, 2, 0)
		p.Own(t, c, 2, 1)
		await("four places", 1, 2, 1)
		c.Kill(2)
		await("three places after a death", 1, 2, 0)
		c.Restart(2)
		p.Own(t, c, 2, 3)
		c.Await("all to run", func() bool { return len(waiting(c)) == 0 && cmp.Equal(sum(p.Counts(3)), shards) })
		p.Mu.Lock()
		defer p.Mu.Unlock()
		if diff := cmp.Diff(map[int]int{0: 1, 1: 2}, map[int]int{0: p.Peak[0], 1: p.Peak[1]}); diff != "" || p.Peak[2] > 3 {
			t.Errorf("most at a time: got %d on node 2; (-want +got):\n%s", p.Peak[2], diff)
		}
		for shard, n := range p.ByShard {
			if n != 1 {
				t.Errorf("shard %d: %d callbacks run, want 1", shard, n)
			}
		}
	})
}

func sum(ns []int) (s int) {
	for _, n := range ns {
		s += n
	}
	return s
}

// A callback that returns nil passes its slot to the next shard in order. A failed callback keeps
// its slot while it waits to run again.
func TestOwnOptions_Max_PlacesAreGivenOn(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		var got []string
		err := c.Node(0).Own(ctx, &node.OwnOptions{Max: 1}, func(_ context.Context, o node.Ownership) error {
			got = append(got, fmt.Sprint(o.Shard().ID()))
			switch len(got) {
			case 1:
				return errors.New("planted")
			case 4:
				cancel()
			}
			return nil
		})
		if diff := cmp.Diff([]string{"1", "1", "2", "3"}, got); diff != "" || !errors.Is(err, context.Canceled) {
			t.Errorf("callbacks of shards, %v (-want +got):\n%s", err, diff)
		}
		harness.WantErr(t, "Max below zero", c.Node(0).Own(t.Context(), &node.OwnOptions{Max: -1}, func(context.Context, node.Ownership) error { return nil }), node.ErrInvalid)
		harness.WantErr(t, "Max too large", c.Node(0).Own(t.Context(), &node.OwnOptions{Max: 513}, func(context.Context, node.Ownership) error { return nil }), node.ErrInvalid)
	})
}

// Each Own call has its own Max and is not limited by another's. Status lists the shards that a
// call cannot run until that call ends.
func TestOwnOptions_Max_Several(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		wide, narrow := harness.NewOwnCounter(), harness.NewOwnCounter()
		wide.Own(t, c, 0, 0)
		stop := narrow.Own(t, c, 0, 1)
		time.Sleep(time.Second)
		if wide.Counts(1)[0] != 3 || narrow.Counts(1)[0] != 1 || len(waiting(c)) != 2 {
			t.Errorf("got %v and %v, waiting %v; want 3, 1 and two that wait", wide.Counts(1), narrow.Counts(1), waiting(c))
		}
		stop()
		if wide.Counts(1)[0] != 3 || len(waiting(c)) != 0 {
			t.Errorf("after one ended: got %v, waiting %v; want 3 and none", wide.Counts(1), waiting(c))
		}
	})
}

// A callback that is slow to stop delays no other shard; that shard moves to a node with capacity.
func TestOwnOptions_Max_SlowCallback(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) { c.DrainTimeout = 2 * time.Minute }})
		c.AwaitSettled()
		a := c.Owner(2)
		if c.Owner(1) == a {
			t.Fatal("one node owns both shards")
		}
		harness.Inspect(c.Node(c.Owner(1))).HandOver(1, c.Node(a).ID())
		c.AwaitOwnedBy(1, a)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { // stops with ctx
			_ = c.Node(a).Own(ctx, &node.OwnOptions{Max: 1}, func(ctx context.Context, _ node.Ownership) error {
				<-ctx.Done()
				time.Sleep(time.Minute)
				return nil
			})
		})
		p := harness.NewOwnCounter()
		for _, i := range harness.Others(c, a) {
			p.Own(t, c, i, 2)
		}
		began := time.Now()
		c.Await("a callback for the shard that waits", func() bool {
			counts := p.Counts(3)
			return counts[0]+counts[1]+counts[2] > 0
		})
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("it runs after %v, beside a callback that takes a minute to end", took)
		}
		cancel()
		wg.Wait()
	})
}

// hanging blocks the first callback on some nodes, and counts the other callbacks.
type hanging struct {
	*runs
	goOn chan struct{}

	first map[int]bool // nodes whose next callback hangs; guarded by mu
}

func (h *hanging) own(i int) func(context.Context, node.Ownership) error {
	works := h.runs.own(i, 0)
	return func(ctx context.Context, o node.Ownership) error {
		h.mu.Lock()
		hangs := h.first[i]
		delete(h.first, i)
		h.mu.Unlock()
		if hangs {
			<-h.goOn
			return nil
		}
		return works(ctx, o)
	}
}

// A shard does not stay on a node where a callback of an earlier ownership hangs, because no new
// callback can start there. This holds even if that node is preferred or wins an election. If
// callbacks hang on two nodes, the shard moves to the third.
func TestNode_Own_HangingCallback(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		first := c.AwaitOwner(1)
		h := &hanging{runs: newRuns(), goOn: make(chan struct{}), first: map[int]bool{first: true}}
		stop := harness.OwnEverywhere(t, c, h.own)
		time.Sleep(time.Second)
		working := func(what string) int {
			t.Helper()
			i := c.AwaitOwner(1)
			h.mu.Lock()
			defer h.mu.Unlock()
			if h.now[fmt.Sprint(i, " ", 1)] != 1 {
				t.Errorf("%s: node %d owns the shard and does not work on it", what, i)
			}
			return i
		}
		c.Isolate(first)
		time.Sleep(5 * time.Second)
		c.Heal()
		time.Sleep(80 * time.Second) // the node counts as steady again
		second := working("after the node was cut off")
		harness.Inspect(c.Node(second)).HandOver(1, c.Node(first).ID())
		time.Sleep(20 * time.Second)
		second = working("after the shard was given back")

		h.mu.Lock()
		h.first[second] = true
		h.mu.Unlock()
		harness.Inspect(c.Node(second)).HandOver(1, c.Node(first).ID()) // and from there to one whose callback hangs from now on, too
		time.Sleep(20 * time.Second)
		c.StepClock(c.AwaitOwner(1), harness.OwnerLease)
		time.Sleep(40 * time.Second)
		working("with two hanging callbacks")
		close(h.goOn)
		stop()
	})
}

// A shard whose lease expired briefly, once or repeatedly, stays on its node while the old callback
// stops. Otherwise a second callback would overlap on another node.
func TestNode_Own_SlowAfterALapse(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var s harness.SlowCallback
		stop := harness.OwnEverywhere(t, c, func(int) func(context.Context, node.Ownership) error { return s.Run })
		time.Sleep(time.Second)
		for range 3 {
			c.StepClock(c.AwaitOwner(1), harness.OwnerLease)
			time.Sleep(15 * time.Second)
		}
		if s.Peak.Load() != 1 {
			t.Errorf("%d callbacks ran at a time, want one", s.Peak.Load())
		}
		stop()
	})
}

// After its lease expired, a node also waits for the old callback before it gives the shard away
// because Own ends or the node shuts down.
func TestNode_Own_GivenAwayAfterALapse(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var s harness.SlowCallback
		var wg sync.WaitGroup
		defer wg.Wait()
		ends := make([]context.CancelFunc, c.Len())
		for i := range ends {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ends[i] = cancel
			n := c.Node(i)
			wg.Go(func() { _ = n.Own(ctx, nil, s.Run) }) // stops with ctx, or with the node
		}
		time.Sleep(time.Second)
		for _, x := range []struct {
			how string
			end func(i int)
		}{
			{"Own ends", func(i int) { ends[i]() }},
			{"the node shuts down", func(i int) { c.Shutdown(i) }},
		} {
			i := c.AwaitOwner(1)
			c.StepClock(i, harness.OwnerLease)
			time.Sleep(time.Second)
			x.end(i)
			time.Sleep(10 * time.Second)
			if now, most := s.Running.Load(), s.Peak.Load(); now != 1 || most != 1 || c.Owner(1) == i {
				t.Errorf("%s: %d callbacks run, %d did at a time, node %d owns the shard; want one, one, and another than node %d", x.how, now, most, c.Owner(1), i)
			}
		}
	})
}
