package locks_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A deposed owner with a frozen clock still answers reads. It must not report the holders and waiters
// that its successor admitted as gone. Their node would never release them, and its live session would
// keep the names locked.
func TestLock_DeposedOwnerEndsNoLaterClaim(t *testing.T) {
	const deposed, successor, voter = 0, 1, 2
	for name, knowsSession := range map[string]bool{"OldSession": true, "NewSession": false} {
		t.Run(name, func(t *testing.T) {
			// The long TTL keeps renewals away from the deposed owner.
			o := &nodetest.Options{Shards: 1, Config: func(_ int, c *node.Config) { c.SessionTTL = 10 * time.Minute }}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				client := c.Add(func(c *node.Config) { c.NoReplicas = true })
				c.AwaitSettled()
				c.PinOwner(1, deposed)
				s := c.Node(client).ShardAt(1)
				if knowsSession {
					harness.MustLock(t, s, "earlier")
				}
				c.Isolate(deposed)
				c.Freeze(deposed)
				time.Sleep(5 * time.Second)

				held, blocker := harness.MustLock(t, s, "held"), harness.MustLock(t, c.Node(successor).ShardAt(1), "awaited")
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				granted := make(chan error, 1)
				go func() {
					_, err := s.Lock(ctx, "awaited", nil)
					granted <- err
				}()
				time.Sleep(time.Second)

				c.Heal()
				c.Partition([]int{deposed, client}, []int{successor, voter})
				time.Sleep(20 * time.Second)
				if _, err := s.Get(ctx, "key"); !errors.Is(err, node.ErrNotFound) {
					t.Fatalf("the deposed owner does not answer reads: %v", err)
				}
				c.Thaw(deposed)
				c.Heal()

				if err := held.Unlock(ctx); err != nil {
					t.Errorf("the holder cannot release its lock: %v", err)
				}
				if err := blocker.Unlock(ctx); err != nil {
					t.Fatal(err)
				}
				if err := <-granted; err != nil {
					t.Errorf("the waiter did not get the lock: %v", err)
				}
			})
		})
	}
}
