//go:build integration

package placement_test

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

// plannersSilence is how long a new planner is not informed.
const plannersSilence = 7 * time.Second

// restartPlanner gives the system shard a new owner, and returns the time before which that owner cannot have begun.
func restartPlanner(c *nodetest.Cluster) time.Time {
	former, began := mapOwner(c), time.Now()
	c.Shutdown(former)
	c.Restart(former)
	return began
}

// A rolling restart that waits for the startup probe and an empty plan does not wait for each new planner.
func TestNewPlanner_RollingRestart(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		time.Sleep(20 * time.Second)
		began := time.Now()
		for i := range 3 {
			c.Shutdown(i)
			c.Restart(i)
			c.Await("an empty plan", func() bool {
				if c.Node(i).CheckStartup(t.Context()) != nil {
					return false
				}
				moves, err := c.Node(i).Plan(t.Context())
				return err == nil && len(moves) == 0
			})
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the rollout took %v, want at most 3 s", took)
		}
	})
}

// The plan of a new planner is not empty while a new node is due to get replicas.
func TestNewPlanner_KnowsOfANewNode(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		added := c.Add(nil)
		time.Sleep(2 * time.Second)
		for began := restartPlanner(c); time.Since(began) < plannersSilence; time.Sleep(200 * time.Millisecond) {
			if moves, err := c.Node(added).Plan(t.Context()); err == nil && len(moves) == 0 {
				t.Fatal("the plan is empty, although the new node has no replica")
			}
		}
	})
}

// Gossip suspects a node after any delay. A new node is still due to get replicas then.
func TestNewPlanner_KnowsOfASuspectedNode(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		added := c.Add(nil)
		id := c.Node(added).ID()
		time.Sleep(2 * time.Second)
		isSuspected := func() bool {
			members := slices.Collect(c.Node(mapOwner(c)).Members())
			return slices.ContainsFunc(members, func(m node.Member) bool { return m.ID == id && m.State == node.MemberSuspect })
		}
		restartPlanner(c)
		c.AwaitReady()
		c.Isolate(added)
		c.Await("a suspicion", isSuspected)
		if moves, err := c.Node(0).Plan(t.Context()); err == nil && len(moves) == 0 && isSuspected() {
			t.Error("the plan is empty, although the suspected node has no replica")
		}
	})
}

// A new planner gives no early answer while a node with replicas is missing, even before gossip suspects that node.
func TestNewPlanner_WaitsForAMissingNode(t *testing.T) {
	for name, stop := range map[string]func(c *nodetest.Cluster, i int){
		"Shutdown": func(c *nodetest.Cluster, i int) { c.Shutdown(i) },
		"Crash":    (*nodetest.Cluster).Kill,
		"NewDisk": func(c *nodetest.Cluster, i int) {
			c.Kill(i)
			c.Wipe(i)
			c.Restart(i)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fasterThanGossip := func(_ int, c *node.Config) { c.ElectionTimeout = 300 * time.Millisecond }
			harness.Run(t, 3, &nodetest.Options{Shards: 1, Config: fasterThanGossip}, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				former, began := mapOwner(c), time.Now()
				stop(c, former)
				moves, err := c.Node((former + 1) % 3).Plan(t.Context())
				if took := time.Since(began); err == nil && took < plannersSilence {
					t.Errorf("got the plan %v after %v, want none for %v", moves, took, plannersSilence)
				}
			})
		})
	}
}

// A script starts the node with the only copies, as after a restore, and then further nodes. An empty plan before
// those nodes have joined would let the script discard the only copies.
func TestNewPlanner_WaitsBesideALoneCopy(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3, ephemeral: true}, func(t *testing.T, f *fleet) {
		f.stop(0, 1)
		f.Kill(2)
		f.Restart(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var planning sync.WaitGroup
		defer planning.Wait()
		planning.Go(func() { // Stops with ctx.
			if moves, err := f.Node(2).Plan(ctx); err != nil || len(moves) == 0 {
				t.Errorf("got the plan %v, %v, want moves to the new nodes", moves, err)
			}
		})
		time.Sleep(4 * time.Second)
		f.Add(nil)
		f.Add(nil)
	})
}

// A node with an empty disk passes its startup probe only on the word of an informed planner, because the
// rollout then discards the next disk.
func TestNewPlanner_DoesNotStartAnEmptyNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		added := c.Add(nil)
		time.Sleep(20 * time.Second)
		c.AwaitSettled()
		began := restartPlanner(c)
		c.Await("the new node to start", func() bool { return c.Node(added).CheckStartup(t.Context()) == nil })
		if took := time.Since(began); took < plannersSilence {
			t.Errorf("the node has started %v after a change of the planner, want at least %v", took, plannersSilence)
		}
	})
}

// A rollout without volumes loses nothing if it kills the planner. It discards the next disk as soon as the previous
// node passes its startup probe.
func TestNewPlanner_RolloutWithoutVolumes(t *testing.T) {
	for name, ephemeral := range map[string]bool{"LastingDisks": false, "Ephemeral": true} {
		t.Run(name, func(t *testing.T) {
			o := &nodetest.Options{Config: func(_ int, c *node.Config) {
				c.Ephemeral = ephemeral
				c.ReplaceAfter = 10 * time.Second
			}}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				c.AwaitSettled()
				harness.MustPut(t, c.Node(0).ShardAt(1), "k", "v")
				for old := map[int]bool{0: true, 1: true, 2: true}; len(old) > 0; {
					i := mapOwner(c)
					for !old[i] { // The planner goes first, if it is on an old disk.
						i = (i + 1) % 3
					}
					delete(old, i)
					c.Kill(i)
					c.Wipe(i)
					c.Restart(i)
					c.Await("the node to start", harness.Throttle(func() bool { return c.Node(i).CheckStartup(t.Context()) == nil }))
				}
				if r, err := c.Node(0).ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
					t.Errorf("on new disks: got %q, %v, want v", r.Value, err)
				}
			})
		})
	}
}
