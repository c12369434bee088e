//go:build integration

package placement_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// replaceTwoOfThree stops nodes 0 and 1 together, which leaves node 2 with the only copies, and then starts
// two new nodes.
func (f *fleet) replaceTwoOfThree() (added []int) {
	f.stop(0, 1)
	if got := harness.ReplicasOf(f.Cluster, 2, 1); len(got) != 1 {
		f.t.Fatalf("got replicas on %v, want one replica", got)
	}
	return f.grow(2)
}

// The only copies on an ephemeral node grow onto new nodes before those are ready, so the old node may crash.
func TestRollout_LoneCopyGrowsAtOnce(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3, ephemeral: true}, func(_ *testing.T, f *fleet) {
		f.replaceTwoOfThree()
		time.Sleep(20 * time.Second)
		f.Kill(2)
		f.wantIntact()
	})
}

// Both new nodes vanish before, while or after the only copies grow onto them. A recovery keeps every write.
func TestRollout_LoneCopyLosesNewNodes(t *testing.T) {
	lifetimes := []time.Duration{15000, 4000, 5200, 5500, 5800, 6100, 6400, 7000, 8000, 45000}
	for _, millis := range lifetimes[:harness.Scale(1, len(lifetimes))] {
		lifetime := millis * time.Millisecond
		t.Run(lifetime.String(), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, ephemeral: true}, func(t *testing.T, f *fleet) {
				added, n := f.replaceTwoOfThree(), f.Node(2)
				writes := 0
				for began := time.Now(); time.Since(began) < lifetime; writes++ {
					harness.MustPut(t, n.ShardAt(writes%f.shards+1), fmt.Sprint(writes), "v")
					time.Sleep(50 * time.Millisecond)
				}
				for _, i := range added {
					f.Kill(i)
				}
				time.Sleep(15 * time.Second)
				plan, err := n.PlanRecovery(t.Context(), nil)
				harness.WantErr(t, "plan the recovery", err, nil)
				if len(plan.Shards) > 0 {
					harness.WantErr(t, "recover", n.Recover(t.Context(), plan.Confirmation, nil), nil)
				} else if lifetime > 10*time.Second {
					t.Error("no shard has stopped, so none had grown")
				}
				f.wantIntact()
				for k := range writes {
					if !harness.Has(t, n.ShardAt(k%f.shards+1), fmt.Sprint(k)) {
						t.Errorf("write %d of %d is lost", k, writes)
					}
				}
			})
		})
	}
}

// A failing rollout stops the planner and another old node. The next planner gives no shard to both doomed
// nodes, although those are no longer young.
func TestRollout_FailingStopsPlanner(t *testing.T) {
	ages := []time.Duration{45, 31, 100}
	for _, seconds := range ages[:harness.Scale(1, len(ages))] {
		age := seconds * time.Second
		t.Run(age.String(), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 6, shards: 8, ephemeral: true}, func(_ *testing.T, f *fleet) {
				time.Sleep(2 * time.Minute)
				old, first := harness.Others(f.Cluster), f.Add(nil)
				time.Sleep(10 * time.Second)
				f.Kill(first)
				doomed := f.grow(2)
				time.Sleep(age)
				planner := slices.IndexFunc(old, f.plans)
				f.stop(planner, f.closestPeer(planner))
				time.Sleep(5 * time.Second)
				for _, i := range doomed {
					f.Kill(i)
				}
				f.wantIntact()
			})
		})
	}
}

// closestPeer returns the node that has the most shards in common with node i.
func (f *fleet) closestPeer(i int) int {
	common := make([]int, f.Len())
	for s := range f.shards {
		if nodes := f.Replicas(s + 1); slices.Contains(nodes, i) {
			for _, k := range nodes {
				common[k]++
			}
		}
	}
	common[i] = 0
	return slices.Index(common, slices.Max(common))
}
