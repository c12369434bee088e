//go:build integration

package sick_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node is closed or killed while it receives a snapshot, sends one, or compacts its log. It stops
// in time and leaks nothing, and the lagging replica catches up afterwards.
//
// See https://github.com/etcd-io/etcd/issues/5981.
func TestClose_DuringSnapshots(t *testing.T) {
	o := &nodetest.Options{
		Delay: 5 * time.Millisecond,
		Env:   harness.ShortLogs,
	}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		rng := rand.New(rand.NewPCG(3, 151))
		for round := range harness.Scale(3, 100) {
			owner := c.AwaitOwner(1)
			behind := (owner + 1) % 3
			c.Close(behind)
			harness.Fill(t, c.Node(owner).ShardAt(1), 160)
			c.Restart(behind)
			time.Sleep(time.Duration(rng.IntN(700)) * time.Millisecond)
			stop := behind
			if round%2 == 1 {
				stop = owner
			}
			if round%3 == 2 {
				c.Kill(stop)
			} else {
				closeNow(t, c.Node(stop))
				c.Close(stop)
			}
			c.Restart(stop)
			c.AwaitReady()
			target := c.Node(owner).Status().Shards[1].Applied
			c.Await("the replica to catch up", func() bool { return c.Node(behind).Status().Shards[1].Applied >= target })
		}
	})
}
