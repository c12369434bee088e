//go:build integration

package placement_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// rollOut replaces the three first nodes as a Deployment does by default: it keeps four pods, and stops
// an old pod whenever all four are ready. If lifetime is not zero, each new process crashes at that
// age and restarts with an empty disk. rollOut returns the new pods once the old ones are gone, or at
// the limit.
func (f *fleet) rollOut(lifetime, limit time.Duration) (pods []int) {
	var stops sync.WaitGroup
	defer stops.Wait()
	started := map[int]time.Time{}
	for old, began := 0, time.Now(); (old < 3 || lifetime > 0) && time.Since(began) < limit; time.Sleep(time.Second) {
		if len(pods) == old && old < 3 {
			pods = append(pods, f.Add(nil))
			started[pods[old]] = time.Now()
		}
		allReady := true
		for _, i := range pods {
			if lifetime > 0 && time.Since(started[i]) >= lifetime {
				f.Kill(i)
				f.Wipe(i)
				f.Restart(i)
				started[i] = time.Now()
			}
			allReady = f.ready(i) && allReady
		}
		if i := old; allReady && i < 3 {
			stops.Go(func() { // Stops within the grace period.
				if err := f.tryStop(i); err != nil && lifetime == 0 {
					f.t.Errorf("stop node %d: %v", i, err)
				}
			})
			old++
		}
	}
	return pods
}

// Ephemeral nodes are replaced within 2.5 minutes, with /readyz as the only probe.
func TestRollout_Ephemeral(t *testing.T) {
	shards := harness.Scale(2, 16)
	t.Run("New", func(t *testing.T) { testRollout(t, fleetOptions{nodes: 3, shards: shards, ephemeral: true}) })
	t.Run("Aged", func(t *testing.T) {
		testRollout(t, fleetOptions{nodes: 3, shards: shards, ephemeral: true, aged: true})
	})
}

func testRollout(t *testing.T, o fleetOptions) {
	runFleet(t, o, func(t *testing.T, f *fleet) {
		began := time.Now()
		f.rollOut(0, 5*time.Minute)
		took := time.Since(began)
		t.Logf("the rollout took %v", took)
		if took > 150*time.Second {
			t.Errorf("the rollout took %v, want at most 2.5 minutes", took)
		}
		f.wantIntact()
		f.wantNoWarnings()
	})
}

// No write pauses while an aged cluster is replaced a quarter at a time, although the addresses of the
// old pods go silent.
func TestRollout_WritesDoNotPause(t *testing.T) {
	pods := max(4, harness.Scale(4, 20))
	runFleet(t, fleetOptions{nodes: pods, ephemeral: true, aged: true}, func(t *testing.T, f *fleet) {
		defer f.keepWritingWithin(harness.AddClient(f.Cluster), 500*time.Millisecond)()
		for old := 0; old < pods; old += pods / 4 {
			f.grow(pods / 4)
			f.AwaitReady()
			harness.Concurrently(pods/4, func(k int) {
				f.stop(old + k)
				f.Isolate(old + k)
			})
		}
		f.wantIntact()
	})
}

// A node that made no call while its shards moved does not wait for the silent address of their former owner.
func TestRollout_CallsSkipDepartedOwner(t *testing.T) {
	stop := func(f *fleet, i int) { f.stop(i) }
	for name, c := range map[string]struct {
		ephemeral bool
		depart    func(f *fleet, i int)
	}{
		"Restarting": {false, stop},
		"Replaced":   {true, stop},
		"Crashed": {true, func(f *fleet, i int) {
			f.Kill(i)
			time.Sleep(45 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 4, shards: 1, ephemeral: c.ephemeral}, func(t *testing.T, f *fleet) {
				shard := f.Node(harness.AddClient(f.Cluster)).ShardAt(1)
				_, err := shard.Get(t.Context(), "k")
				harness.WantErr(t, "the first read", err, nil)
				owner := f.AwaitOwner(1)
				c.depart(f, owner)
				f.Isolate(owner)
				_, err = shard.Put(harness.Within(t, 200*time.Millisecond), "k", nil, nil)
				harness.WantErr(t, "a write after the owner has departed", err, nil)
			})
		})
	}
}

// Nothing is lost if each new node crashes after a while, whether or not it has become ready by then.
func TestRollout_Failing(t *testing.T) {
	lifetimes := []time.Duration{42, 10, 33, 37, 39, 50, 65, 75, 80, 100, 130}
	for _, seconds := range lifetimes[:harness.Scale(1, len(lifetimes))] {
		lifetime := seconds * time.Second
		t.Run(lifetime.String(), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, ephemeral: true}, func(t *testing.T, f *fleet) {
				f.rollOut(lifetime, time.Duration(harness.Scale(90, 280))*time.Second)
				f.wantIntact()
			})
		})
	}
}

// plans reports whether node i leads the system shard.
func (f *fleet) plans(i int) bool {
	leads, _ := harness.Inspect(f.Node(i)).Leads(0)
	return leads
}

// The planner moves to a node that has joined after the rollout's first failure, and so has not seen it.
// Two new nodes must still not become a shard's majority.
func TestRollout_FailingWithNewPlanner(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3, shards: 8, ephemeral: true}, func(t *testing.T, f *fleet) {
		time.Sleep(3 * time.Minute)
		first := f.Add(nil)
		time.Sleep(10 * time.Second)
		f.Kill(first)
		time.Sleep(10 * time.Second)
		planner := f.Add(nil)
		f.stop(slices.IndexFunc([]int{0, 1, 2}, f.plans))
		other := f.Add(nil)
		time.Sleep(time.Minute)
		if !f.plans(planner) {
			t.Error("the new node does not lead the system shard")
		}
		f.Kill(planner)
		f.Kill(other)
		f.wantIntact()
	})
}

// The first new node fails just after it became ready, so an old node stops while two more new nodes start.
// A shard that loses two replicas must not get both new nodes, even if no node has passed the long probation.
func TestRollout_StopAfterEarlyFailure(t *testing.T) {
	var cases []lateStop
	for _, age := range []time.Duration{0, 3 * time.Minute} {
		for _, seconds := range []time.Duration{6, 0, 20} {
			cases = append(cases, lateStop{age, seconds * time.Second, false}, lateStop{age, seconds * time.Second, true})
		}
	}
	for _, c := range cases[:harness.Scale(1, len(cases))] {
		t.Run(fmt.Sprintf("age=%v,delay=%v,planner=%v", c.age, c.delay, c.planner), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, shards: 8, ephemeral: true}, c.run)
		})
	}
}

type lateStop struct {
	age     time.Duration // of the cluster when the rollout begins
	delay   time.Duration // from the first failure until the next nodes start
	planner bool          // the stopping node is the planner
}

func (c lateStop) run(_ *testing.T, f *fleet) {
	time.Sleep(c.age)
	first := f.Add(nil)
	time.Sleep(45 * time.Second)
	f.Kill(first)
	time.Sleep(c.delay)
	doomed := f.grow(2)
	time.Sleep(2 * time.Second)
	old := []int{0, 1, 2}
	f.Await("an old node to plan", func() bool { return slices.ContainsFunc(old, f.plans) })
	f.stop(slices.IndexFunc(old, func(i int) bool { return f.plans(i) == c.planner }))
	time.Sleep(35 * time.Second)
	for _, i := range doomed {
		f.Kill(i)
	}
	f.wantIntact()
}

// The drained nodes of a blue-green rollout take the replicas back when the new nodes stop.
func TestDrain_LastResort(t *testing.T) {
	for name, gap := range map[string]time.Duration{"AtOnce": 0, "InTurn": 4 * time.Second} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, ephemeral: true}, func(t *testing.T, f *fleet) {
				green := f.grow(3)
				f.AwaitReady()
				harness.Concurrently(3, func(i int) {
					harness.WantErr(t, "drain", f.Node(i).Drain(harness.Within(t, 3*time.Minute)), nil)
				})
				defer f.keepWriting(0)()
				harness.Concurrently(3, func(k int) {
					time.Sleep(time.Duration(k) * gap)
					f.stop(green[k])
				})
				f.wantIntact()
				for _, n := range f.Nodes() {
					if s := n.Status(); s.Drain != "" || len(s.Shards[1].Replicas) != 3 {
						t.Errorf("%s: got drain %q and replicas %v, want no drain and three replicas", n.Name(), s.Drain, s.Shards[1].Replicas)
					}
				}
			})
		})
	}
}

// Undoing a drain ends the calls that wait for it, and brings replicas back to a drained node.
func TestNode_Undrain(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		n, id := f.Node(0), f.Node(2).ID()
		harness.WantErr(t, "an unknown node", n.UndrainNode(t.Context(), "unknown"), node.ErrNotFound)
		harness.WantErr(t, "a node that is not draining", n.Undrain(t.Context()), nil)
		time.AfterFunc(time.Second, func() { harness.WantErr(t, "a draining node", n.UndrainNode(t.Context(), id), nil) })
		harness.WantErr(t, "the drain that was undone", n.DrainNode(harness.Within(t, time.Minute), id), node.ErrConflict)

		f.grow(1)
		harness.WantErr(t, "drain", n.DrainNode(harness.Within(t, time.Minute), id), nil)
		harness.WantErr(t, "a drained node", n.UndrainNode(t.Context(), id), nil)
		f.Await("replicas on the node", harness.Throttle(func() bool { return harness.HasReplicas(f.Cluster, 0, id) }))

		f.handOver(0)
		harness.WantErr(t, "a stopping node", n.Undrain(t.Context()), node.ErrConflict)
	})
}
