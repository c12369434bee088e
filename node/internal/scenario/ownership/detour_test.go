//go:build integration

package ownership_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node that reaches no replica relays through a node without one. It keeps its lock, and its
// calls, waits and watches work, also after a change of owner. When the partition heals, it stops
// relaying.
func TestRemote_PartitionedFromAllReplicas(t *testing.T) {
	for name, cut := range map[string]func(c *nodetest.Cluster, i, k int){"Silently": (*nodetest.Cluster).Drop, "WithErrors": (*nodetest.Cluster).Reject} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
				x, unreachable, relay := harness.AddClient(c), harness.AddClient(c), harness.AddClient(c)
				owner := c.AwaitOwner(1)
				s, there := c.Node(x).ShardAt(1), c.Node(harness.Others(c, owner)[0]).ShardAt(1)
				kept, awaited := harness.MustLock(t, s, "kept"), harness.MustLock(t, there, "awaited")
				from := harness.MustPut(t, s, "k", "before") + 1
				granted, events := make(chan error, 1), make(chan string, 10)
				go func() { // stops with the grant
					_, err := s.Lock(harness.Within(t, time.Minute), "awaited", nil)
					granted <- err
				}()
				go func() { // stops with the test
					defer close(events)
					for e := range s.Watch(harness.Within(t, time.Minute), "k", &node.WatchOptions{From: from}) {
						events <- string(e.Record.Value)
					}
				}()
				works := func(when string) {
					t.Helper()
					harness.MustPut(t, s, "k", when)
					if got := <-events; got != when {
						t.Fatalf("the watch reported %q, want %q", got, when)
					}
					if err := kept.Check(); err != nil || !harness.Has(t, s, "k") {
						t.Fatalf("%s: the record cannot be read, or the lock is lost: %v", when, err)
					}
				}
				time.Sleep(time.Second)
				for _, i := range []int{0, 1, 2, unreachable} {
					cut(c, x, i)
				}
				time.Sleep(7 * time.Second)
				works("partitioned")
				c.Shutdown(owner)
				time.Sleep(7 * time.Second)
				works("under the next owner")
				harness.WantErr(t, "unlock", awaited.Unlock(t.Context()), nil)
				harness.WantErr(t, "wait for the lock", <-granted, nil)

				c.Heal()
				time.Sleep(5 * time.Second)
				before := c.Node(relay).Stats().RequestsServed + c.Node(unreachable).Stats().RequestsServed
				for range 20 {
					works("healed")
				}
				if got := c.Node(relay).Stats().RequestsServed + c.Node(unreachable).Stats().RequestsServed - before; got > 5 {
					t.Errorf("nodes without replicas served %d requests during 20 rounds of calls, want 5 at most", got)
				}
			})
		})
	}
}
