//go:build integration

package locks_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An ephemeral record whose write waited through an outage survives. It is not attached to a
// session that was lost meanwhile.
func TestPutOptions_Ephemeral_Outage(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(5 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.AddClient(c)
		s := c.Node(i).ShardAt(1)
		harness.MustPut(t, s, "warm", "up")
		owner := c.AwaitOwner(1)
		other := harness.Others(c, owner, i)[0]
		c.Kill(owner)
		c.Kill(other)
		var wg sync.WaitGroup
		wg.Go(func() { // stops with the answer
			for {
				_, err := s.Put(harness.Within(t, time.Minute), "k", nil, &node.PutOptions{Ephemeral: true})
				if err == nil {
					return
				}
				if !errors.Is(err, node.ErrUnknown) {
					t.Errorf("put: %v", err)
					return
				}
			}
		})
		time.Sleep(10 * time.Second)
		c.Restart(owner)
		c.Restart(other)
		wg.Wait()
		time.Sleep(10 * time.Second)
		if _, err := s.Get(harness.Within(t, time.Minute), "k"); err != nil {
			t.Errorf("an ephemeral record of a node that lives: %v", err)
		}
	})
}

// An ephemeral record that a node writes during shutdown does not outlive the node.
func TestPutOptions_Ephemeral_Shutdown(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(1).ShardAt(1)
		var wg sync.WaitGroup
		wg.Go(func() { // stops when the node refuses
			for {
				_, err := s.Put(t.Context(), "svc", nil, &node.PutOptions{Ephemeral: true})
				if err != nil && !errors.Is(err, node.ErrUnknown) { // unknown: it was under way when the sessions ended
					harness.WantErr(t, "put at a node that has shut down", err, node.ErrClosed)
					return
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		c.Shutdown(1)
		wg.Wait()
		if _, err := c.Node(2).ShardAt(1).Get(harness.Within(t, time.Minute), "svc"); !errors.Is(err, node.ErrNotFound) {
			t.Errorf("an ephemeral record of a node that has shut down: %v, want ErrNotFound", err)
		}
	})
}
