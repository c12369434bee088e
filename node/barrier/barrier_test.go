package barrier_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/nodetest"
)

func withCluster(t *testing.T, test func(*testing.T, *nodetest.Cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitSettled()
		test(t, c)
	})
}

// A call is the result of a function that runs in the background.
type call chan error

func background(fn func() error) call {
	c := make(call, 1)
	go func() { c <- fn() }()
	time.Sleep(100 * time.Millisecond) // let it arrive
	return c
}

func (c call) want(t *testing.T, want error) {
	t.Helper()
	select {
	case err := <-c:
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("still blocked, want %v", want)
	}
}

func (c call) wantBlocked(t *testing.T) {
	t.Helper()
	select {
	case err := <-c:
		t.Fatalf("got %v, want it to block", err)
	case <-time.After(time.Second):
	}
}

// until blocks until finish delivers a result or ctx ends.
func until(ctx context.Context, finish <-chan error) error {
	select {
	case err := <-finish:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func hold(t *testing.T, n *node.Node, finish <-chan error) call {
	return background(func() error {
		return barrier.Hold(t.Context(), n, "b", func(ctx context.Context, _ node.Token) error {
			return until(ctx, finish)
		})
	})
}

func wait(t *testing.T, n *node.Node) call {
	return background(func() error { return barrier.Wait(t.Context(), n, "b") })
}

// wantNoRecords checks that nothing is left in the store.
func wantNoRecords(t *testing.T, n *node.Node) {
	t.Helper()
	list, err := n.ShardAt(1).List(t.Context(), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	for rec, err := range list.All() {
		t.Errorf("got record %q, %v, want none", rec.Key, err)
	}
}

// Waiters block until the holder finishes, also across a failover of the shard. Holders take turns.
func TestHold(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		a, b := c.Node((owner+1)%3), c.Node((owner+2)%3)
		wait(t, b).want(t, nil)
		first, second := make(chan error), make(chan error)
		holder, next, waiter := hold(t, a, first), hold(t, b, second), wait(t, b)
		c.Kill(owner)
		time.Sleep(8 * time.Second)
		waiter.wantBlocked(t)
		first <- nil
		holder.want(t, nil)
		waiter.want(t, nil)
		next.wantBlocked(t)
		waiter = wait(t, a)
		waiter.wantBlocked(t)
		second <- nil
		next.want(t, nil)
		waiter.want(t, nil)
		wantNoRecords(t, a)
	})
}

// A lost holder breaks the barrier, and cannot open it later while its successor holds it.
func TestHold_HolderIsLost(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		late, finish := make(chan error), make(chan error)
		lost := background(func() error {
			return barrier.Hold(t.Context(), c.Node(0), "b", func(context.Context, node.Token) error { return <-late })
		})
		waiter := wait(t, c.Node(1))
		c.Isolate(0)
		waiter.want(t, barrier.ErrBroken)
		wait(t, c.Node(2)).want(t, barrier.ErrBroken)

		successor := hold(t, c.Node(1), finish)
		c.Heal()
		c.AwaitSettled()
		waiter = wait(t, c.Node(2))
		late <- nil
		lost.want(t, node.ErrLost)
		waiter.wantBlocked(t)
		finish <- nil
		successor.want(t, nil)
		waiter.want(t, nil)
	})
}

// A function that returns nil because its context has ended may have skipped work, so the barrier breaks.
func TestHold_NilAfterTheContextHasEnded(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		holder := background(func() error {
			return barrier.Hold(ctx, c.Node(0), "b", func(ctx context.Context, _ node.Token) error {
				<-ctx.Done()
				return nil
			})
		})
		holder.want(t, context.DeadlineExceeded)
		wait(t, c.Node(1)).want(t, barrier.ErrBroken)
	})
}

// A latch counts distinct parts, keeps them when their node dies, and closes again on Reset.
func TestLatch(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		latch := func(i int, name string) *barrier.Latch {
			l, err := barrier.NewLatch(c.Node(i), name, 2)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		countDown := func(i int, name, part string) {
			background(func() error { return latch(i, name).CountDown(ctx, part) }).want(t, nil)
		}
		l := latch(2, "l")
		waiter := background(func() error { return l.Wait(ctx) })
		countDown(0, "l", "a")
		c.Kill(0)
		time.Sleep(10 * time.Second)
		countDown(1, "l/other", "b")
		if got, err := l.Remaining(ctx); got != 1 || err != nil {
			t.Errorf("Remaining: got %d, %v, want 1", got, err)
		}
		countDown(1, "l", "a")
		waiter.wantBlocked(t)
		countDown(1, "l", "b")
		waiter.want(t, nil)
		background(func() error { return l.Wait(ctx) }).want(t, nil)

		background(func() error { return errors.Join(l.Reset(ctx), latch(1, "l/other").Reset(ctx)) }).want(t, nil)
		wantNoRecords(t, c.Node(1))
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		background(func() error { return l.Wait(short) }).want(t, context.DeadlineExceeded)
	})
}

// Bad arguments name their field. Records of version 1 are read, and newer ones are refused.
func TestInvalid(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		_, count := barrier.NewLatch(n, "l", 0)
		l, _ := barrier.NewLatch(n, "l", 1)
		for field, err := range map[string]error{
			"node":    barrier.Wait(ctx, nil, "b"),
			"name":    barrier.Wait(ctx, n, ""),
			"fn":      barrier.Hold(ctx, n, "b", nil),
			"parties": barrier.Double(ctx, n, "d", 0, nil),
			"count":   count,
			"part":    l.CountDown(ctx, ""),
		} {
			if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), field+" =") {
				t.Errorf("got %v, want ErrInvalid naming %s", err, field)
			}
		}
		for value, want := range map[string]error{`{"v":1,"node":"a"}`: barrier.ErrBroken, `{"v":2}`: node.ErrBadValue} {
			if _, err := n.Shard("b").Put(ctx, "oarlock/barrier/single/b/closed", []byte(value), nil); err != nil {
				t.Fatal(err)
			}
			wait(t, n).want(t, want)
		}
	})
}
