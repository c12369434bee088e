//go:build integration

package ownership_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func fixedTimeouts(_ int, c *node.Config) { c.MaxOwnerLease = electionTimeout * 8 / 10 }

// keepWriting writes to the first shards on their owners, until stop is called.
func keepWriting(t *testing.T, c *nodetest.Cluster, shards int) (holds []node.Hold, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for shard := 1; shard <= shards; shard++ {
		s := c.Node(c.AwaitOwner(shard)).ShardAt(shard)
		hold, _ := s.Owned()
		holds = append(holds, hold)
		writers.Go(func() { // stops with ctx
			for ; ctx.Err() == nil; time.Sleep(time.Duration(30+7*shard) * time.Millisecond) {
				_, _ = s.Put(ctx, "k", nil, nil) // The callers check the ownerships.
			}
		})
	}
	return holds, func() { cancel(); writers.Wait() }
}

// Busy shards keep their owners when all disks become slow.
func TestSlowDisks_KeepOwners(t *testing.T) {
	for name, nodes := range map[string]int{"SoleVoter": 1, "ThreeVoters": 3} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, nodes, &nodetest.Options{Shards: 4, Replicas: nodes, Config: fixedTimeouts}, func(t *testing.T, c *nodetest.Cluster) {
				time.Sleep(10 * time.Second) // The shards are balanced.
				holds, stop := keepWriting(t, c, 4)
				time.Sleep(time.Second)
				for i := range nodes {
					c.Disk(i).Slow(300 * time.Millisecond)
					defer c.Disk(i).Heal()
				}
				time.Sleep(10 * time.Second)
				stop()
				for _, hold := range holds {
					harness.WantErr(t, "the ownership", hold.Check(), nil)
				}
			})
		})
	}
}

// Raft's workers wait for the disk at each step of a replica move. The owner keeps its leases meanwhile.
func TestSlowDisks_MovesKeepOwners(t *testing.T) {
	const shards = 4
	harness.Run(t, 3, &nodetest.Options{Shards: shards, Config: fixedTimeouts}, func(t *testing.T, c *nodetest.Cluster) {
		for shard := 1; shard <= shards; shard++ {
			c.PinOwner(shard, 0)
			c.AwaitOwnedBy(shard, 0)
		}
		c.Add(nil)
		holds, stop := keepWriting(t, c, shards)
		defer stop()
		time.Sleep(time.Second)
		for i := range c.Len() {
			c.Disk(i).Slow(300 * time.Millisecond)
			defer c.Disk(i).Heal()
		}
		harness.WantErr(t, "drain", c.Node(2).Drain(harness.Within(t, 3*time.Minute)), nil)
		for _, hold := range holds {
			harness.WantErr(t, "the ownership", hold.Check(), nil)
		}
	})
}

// A busy owner whose disk hangs loses its lease within an election timeout, and is replaced.
func TestHungDisk_OwnerIsReplaced(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: fixedTimeouts}, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(10 * time.Second) // The shards are balanced.
		holds, stop := keepWriting(t, c, 1)
		defer stop()
		failover(c, func(owner int) {
			c.Disk(owner).Stall()
			time.Sleep(electionTimeout)
			harness.WantErr(t, "the ownership", holds[0].Check(), node.ErrLost)
		})
	})
}

// A node that shuts down passes over a successor whose idle disk hangs.
func TestHungDisk_SuccessorIsSkipped(t *testing.T) {
	for kind, prepare := range handOverKinds {
		for other, name := range []string{"First", "Second"} {
			t.Run(kind+name, func(t *testing.T) {
				harness.Run(t, 3, &nodetest.Options{Env: harness.OwnerRenews}, func(t *testing.T, c *nodetest.Cluster) {
					prepare(t, c)
					took := timeShutdown(t, c, func(owner int) {
						// The order of the replicas decides the successor, and differs between clusters.
						id := c.Node(owner).Status().Shards[1].Replicas[1+other]
						c.Disk(slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.ID() == id })).Stall()
					})
					if took > electionTimeout/2 {
						t.Errorf("waited %v for another owner, want %v at most", took, electionTimeout/2)
					}
				})
			})
		}
	}
}

// Nobody can replace a sole voter, so it keeps its busy and idle shards through a sync that outlasts
// their leases.
func TestLongSync_SoleVoterKeepsShards(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 3, Config: fixedTimeouts}, func(t *testing.T, c *nodetest.Cluster) {
		holds, stop := keepWriting(t, c, 2)
		defer stop()
		time.Sleep(3 * time.Second)
		idle, _ := c.Node(0).ShardAt(3).Owned()
		c.Disk(0).Stall()
		time.Sleep(3 * electionTimeout)
		c.Disk(0).Resume()
		time.Sleep(time.Second)
		for _, hold := range append(holds, idle) {
			harness.WantErr(t, "the ownership", hold.Check(), nil)
		}
	})
}
