package snippet

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// newOldLock returns a fair lock whose tokens are timestamps. Its wait ignores the context.
func newOldLock() OldLock {
	held := make(chan struct{}, 1)
	return func(ctx context.Context, work Work) error {
		held <- struct{}{}
		defer func() { <-held }()
		return work(ctx, uint64(time.Now().UnixMicro()))
	}
}

func switchLocks(t *testing.T, n *node.Node) {
	t.Helper()
	if _, err := n.Shard("locks-moved").Put(t.Context(), "locks-moved", []byte("yes"), nil); err != nil {
		t.Fatal(err)
	}
}

// Three processes contend through every step, a rollback and partitions of the holder. Their work
// never overlaps, tokens never fall, and each process gets turns at each step.
func TestSteps(t *testing.T) {
	const oldOnly, both, newOnly = 0, 1, 2
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitReady()
		old, resource := newOldLock(), c.Resource()
		var version, turns [3]atomic.Int32
		var holder atomic.Pointer[int]
		var processes sync.WaitGroup
		defer processes.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		for i, n := range c.Nodes() {
			work := func(ctx context.Context, token uint64) error {
				if other := holder.Swap(&i); other != nil {
					t.Errorf("processes %d and %d work at the same time", *other, i)
				}
				defer holder.Store(nil)
				if err := resource.Write(node.Token(token), ""); err != nil {
					t.Errorf("process %d: %v", i, err)
				}
				turns[i].Add(1)
				time.Sleep(100 * time.Millisecond)
				return nil
			}
			processes.Go(func() { // stops with ctx
				for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
					switch version[i].Load() {
					case oldOnly:
						old(ctx, work)
					case both:
						withLock(ctx, n, "billing", old, work)
					case newOnly:
						if lock, err := n.Shard("billing").Lock(ctx, "billing", nil); err == nil {
							work(ctx, tokenOffset+uint64(lock.Token()))
							lock.Unlock(ctx)
						}
					}
				}
			})
		}
		awaitTurns := func() {
			for i := range turns {
				want := turns[i].Load() + 2
				c.Await("two more turns", func() bool { return turns[i].Load() >= want })
			}
		}
		deploy := func(v int32) {
			for i := range version {
				version[i].Store(v)
				awaitTurns()
			}
		}
		partitionHolder := func() {
			var i *int
			c.Await("a holder", func() bool { i = holder.Load(); return i != nil })
			c.Isolate(*i)
			time.Sleep(10 * time.Second)
			c.Heal()
			awaitTurns()
		}

		deploy(both)
		deploy(oldOnly)
		deploy(both)
		partitionHolder()
		switchLocks(t, c.Node(0))
		partitionHolder()
		deploy(newOnly)
	})
}

// A process that loses oarlock's lock before the switch must not work beside the next holder, which
// ignores the old lock.
func TestLostBeforeSwitch(t *testing.T) {
	for name, working := range map[string]bool{"WaitingForOldLock": false, "Working": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.New(t, 3, nil)
				c.AwaitReady()
				loseLock := func() {
					c.Isolate(0)
					switchLocks(t, c.Node(1))
					if err := withLock(t.Context(), c.Node(1), "billing", nil, func(context.Context, uint64) error { return nil }); err != nil {
						t.Fatal(err)
					}
				}
				old := func(ctx context.Context, work Work) error {
					if !working {
						loseLock()
					}
					return work(ctx, 1)
				}
				err := withLock(t.Context(), c.Node(0), "billing", old, func(ctx context.Context, _ uint64) error {
					if !working {
						return errors.New("the work started")
					}
					loseLock()
					return context.Cause(ctx)
				})
				if !errors.Is(err, node.ErrLost) {
					t.Errorf("got %v, want ErrLost", err)
				}
			})
		})
	}
}
