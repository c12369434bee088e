//go:build integration

package recovery_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A plan is refused once a shard has a quorum again, and so is a malformed confirmation.
func TestRecover_RefusesWithQuorum(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.kill(c.pair[0])
		if plan := c.plan(nil); len(plan.Shards)+len(plan.Remove) > 0 {
			t.Fatalf("got %+v, want no recovery with a quorum", plan)
		}
		c.kill(c.pair[1])
		plan := c.plan(nil)
		for _, bad := range []string{"", "yes", "9.0.0.0", plan.Confirmation + "x"} {
			harness.WantErr(t, bad, c.node().Recover(t.Context(), bad, nil), node.ErrInvalid)
		}
		c.Restart(c.pair[0])
		c.AwaitReady()
		harness.WantErr(t, "an outdated plan", c.node().Recover(t.Context(), plan.Confirmation, nil), node.ErrConflict)
		c.wantRecord("k")
	})
}

// One member that reaches a node prevents the node's removal, even if that member is a client.
func TestRecover_RefusesIfNodeAnswers(t *testing.T) {
	run(t, 4, &nodetest.Options{NoReplicas: 1}, func(t *testing.T, c *outage) {
		c.Kill(c.pair[0])
		c.cutOff(c.pair[1])
		time.Sleep(15 * time.Second)
		plan := c.plan(nil)
		c.HealLink(3, c.pair[1])
		if err := c.node().Recover(t.Context(), plan.Confirmation, nil); !errors.Is(err, node.ErrConflict) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("got %v, want a refusal because a node answers", err)
		}
		c.Heal()
	})
}

// Two removed nodes that return with their disks stop, and remember that without any peer.
func TestRecover_RefusesRemovedNodes(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.kill(c.pair...)
		c.recover(nil)
		for range 2 {
			for _, i := range c.pair {
				c.Restart(i)
			}
			time.Sleep(3 * time.Second)
			for _, i := range c.pair {
				if err := c.Node(i).Err(); !errors.Is(err, node.ErrRemoved) {
					t.Fatalf("a removed node runs: got %v, want ErrRemoved", err)
				}
				c.Kill(i)
			}
			c.Isolate(c.survivor)
		}
		c.wantRecord("k")
	})
}

// A removed node that was only partitioned stops when the partition ends.
func TestRecover_StopsPartitionedNodes(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.writeTail("tail")
		time.Sleep(10 * time.Second)
		c.recover(nil)
		for _, i := range c.pair {
			c.HealLink(i, c.survivor)
			c.Await("the node to stop", func() bool { return errors.Is(c.Node(i).Err(), node.ErrRemoved) })
			c.Kill(i)
		}
		c.wantRecord("tail")
	})
}

// Two operators, a power cut at any step and a repeated command end with one group, which has the writes
// of the better copy.
func TestRecover_Interrupted(t *testing.T) {
	for _, seed := range harness.Seeds(2, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			run(t, 5, &nodetest.Options{Replicas: 5, Seed: seed}, func(t *testing.T, c *outage) {
				survivors := []int{c.survivor, c.pair[0]}
				c.Kill(survivors[1])
				harness.MustPut(t, c.shard(), "late", "v")
				c.kill(c.pair[1:]...)
				c.Restart(survivors[1])
				time.Sleep(3 * time.Second)
				plan := c.plan(nil)
				var operators sync.WaitGroup
				for _, i := range survivors {
					n := c.Node(i)
					operators.Go(func() { _ = n.Recover(t.Context(), plan.Confirmation, nil) }) // Stops after its attempts.
				}
				c.cutPowerDuringRecovery(survivors[seed%2], rand.New(rand.NewPCG(seed, 0)))
				operators.Wait()
				time.Sleep(3 * time.Second)
				for _, i := range survivors {
					c.must(c.Node(i).Recover(t.Context(), plan.Confirmation, nil))
					harness.MustPut(t, c.Node(i).ShardAt(1), fmt.Sprint(i), "v")
				}
				c.wantRecord("late")
				c.wantRecord(fmt.Sprint(c.survivor))
			})
		})
	}
}

// cutPowerDuringRecovery restarts a node within the few milliseconds after the first replica has left its group.
func (c *outage) cutPowerDuringRecovery(i int, r *rand.Rand) {
	for began := time.Now(); len(c.Replicas(0)) == 2 && time.Since(began) < 10*time.Second; {
		time.Sleep(200 * time.Microsecond)
	}
	time.Sleep(time.Duration(r.Int64N(int64(5 * time.Millisecond))))
	c.Disk(i).LoseUnsynced(true)
	c.Kill(i)
	c.Restart(i)
}
