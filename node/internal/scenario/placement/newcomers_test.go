//go:build integration

package placement_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A rebalanced replica is removed only after its successor has caught up. If the successor is lost
// first, the group keeps its voters throughout, and the layout takes the old replica back
// unchanged.
func TestHealing_NewcomerIsLost(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2, Config: harness.ReplaceAfter(20 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(nil)
		id := c.Node(i).ID()
		for k := range i {
			c.Delay(i, k, 90*time.Millisecond, 0) // It does not catch up at once, but is still fit.
		}
		wanted := func() bool { return harness.HasReplicas(c, 0, id) }
		c.Await("replicas for the newcomer", wanted)
		c.Kill(i)
		began := time.Now()
		for done := false; !done; time.Sleep(50 * time.Millisecond) {
			for _, n := range c.Nodes() {
				for s := range 3 {
					if got := harness.Inspect(n).VoterCount(s); got < 3 {
						t.Fatalf("%v after the newcomer's death shard %d has %d voters, want three as before", time.Since(began), s, got)
					}
				}
			}
			moves, err := c.Node(0).Plan(t.Context())
			done = err == nil && len(moves) == 0 && !wanted()
			if time.Since(began) > 5*time.Minute {
				t.Fatalf("the dead newcomer is still waited for: %v, %v", moves, err)
			}
		}
		awaitReplicas(c, 3)
	})
}

// A shard's only replica is to move to a node that is lost before it has any data. A process that
// starts then, and knows no owner, finds the replica at its old place. Otherwise it could never
// reach the shard, and as the planner it would never fix the layout.
func TestHealing_NewcomerOfALoneReplicaIsLost(t *testing.T) {
	harness.Run(t, 2, nil, func(t *testing.T, c *nodetest.Cluster) {
		i, lost := 1-c.AwaitOwner(1), uuid.NewString()
		if err := harness.Inspect(c.Node(i)).SetReplicas(harness.Within(t, 10*time.Second), 1, lost); err != nil {
			t.Fatal(err)
		}
		c.Await("the new layout", func() bool { return slices.Equal(harness.ReplicasOf(c, i, 1), []string{lost}) })
		time.Sleep(time.Second) // it is stored
		c.Close(i)
		c.Restart(i)
		s := c.Node(i).ShardAt(1)
		for e, err := range s.Watch(harness.Within(t, 30*time.Second), "k", &node.WatchOptions{Initial: true}) {
			switch {
			case err != nil:
				t.Errorf("watch: %v", err)
			case e.Type == node.EventSynced:
				harness.MustPut(t, s, "k", "v")
			default:
				return // it has told of that
			}
		}
	})
}

// A replica is assigned to a node that the existing replicas cannot reach, although gossip
// considers it healthy. The replica is reassigned to another node.
func TestHealing_NewcomerIsOutOfReach(t *testing.T) {
	harness.Run(t, 5, &nodetest.Options{Config: harness.ReplaceAfter(10 * time.Second)}, func(t *testing.T, c *nodetest.Cluster) {
		c.Await("five replicas of the system shard, which outlives what follows", func() bool { return len(harness.ReplicasOf(c, 0, 0)) == 5 })
		harness.AwaitReplicated(c)
		owner := c.AwaitOwner(1)
		had := harness.ReplicasOf(c, owner, 1)
		var voters, free []int // of the shard, and the others
		for i := range 5 {
			if slices.Contains(had, c.Node(i).ID()) {
				voters = append(voters, i)
			} else {
				free = append(free, i)
			}
		}
		for _, i := range free { // so that neither catches up at once
			for _, k := range voters {
				c.Delay(i, k, 100*time.Millisecond, 0)
			}
		}
		dead := voters[0]
		if dead == owner {
			dead = voters[1]
		}
		c.Kill(dead)
		next := -1
		c.Await("a successor for the dead replica", func() bool {
			next = slices.IndexFunc(free, func(i int) bool { return slices.Contains(harness.ReplicasOf(c, owner, 1), c.Node(i).ID()) })
			return next >= 0
		})
		c.Heal()
		for _, i := range voters {
			c.Drop(free[next], i)
		}
		other := c.Node(free[1-next]).ID()
		c.Await("another successor, which votes", func() bool {
			at := c.Owner(1)
			return at >= 0 && harness.Inspect(c.Node(at)).VoterCount(1) == 3 && slices.Contains(harness.Inspect(c.Node(at)).Voters(1), other)
		})
	})
}
