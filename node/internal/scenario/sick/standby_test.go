//go:build integration

package sick_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// In a slow cluster, a worker queues for a failed worker's partition. The partition stays if its worker returns
// in time, and otherwise moves once.
func TestStandby(t *testing.T) {
	o := &nodetest.Options{Shards: 1, NoReplicas: 1, Config: func(_ int, c *node.Config) { c.SessionTTL = 30 * sec }}
	harness.Run(t, 4, o, func(t *testing.T, c *nodetest.Cluster) {
		s := &service{Cluster: c, t: t, units: map[string]*unit{}}
		t.Cleanup(s.running.Wait)
		for i := range 4 {
			s.start(i)
		}
		time.Sleep(3 * sec)
		defer impose(c, syncs(150*ms))()
		time.Sleep(10 * sec)
		s.reset()
		awaitWaiters := func(want int) {
			t.Helper()
			for got, began := -1, time.Now(); got != want; time.Sleep(sec) {
				if time.Since(began) > 20*sec {
					t.Fatalf("got %d waiters, want %d", got, want)
				}
				got = 0
				for info, err := range c.Node(0).ShardAt(1).Locks(t.Context(), keyspace.Prefix) {
					got += must(info, err)(t).Waiting
				}
			}
		}
		c.Isolate(3)
		awaitWaiters(1)
		c.Heal()
		awaitWaiters(0)
		if starts := s.reset(); starts != 0 {
			t.Errorf("got %d new callbacks after a short absence", starts)
		}
		c.Isolate(3)
		time.Sleep(35 * sec)
		if starts := s.reset(); starts != 1 || s.on(3) != 0 {
			t.Errorf("got %d new callbacks, and %d units on the dead worker; want one move", starts, s.on(3))
		}
	})
}
