//go:build integration

package placement_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// quickDrain is enough for a drain that waits for no other node, even if the planner moves. Such a wait
// would last for most of two minutes.
const quickDrain = 15 * time.Second

func (f *fleet) drain(within time.Duration, nodes ...int) {
	f.t.Helper()
	harness.Concurrently(len(nodes), func(k int) {
		harness.WantErr(f.t, fmt.Sprint("drain node ", nodes[k]), f.Node(nodes[k]).Drain(harness.Within(f.t, within)), nil)
	})
}

// wantCopies checks the number of replicas of shard 1, as node i sees it.
func (f *fleet) wantCopies(i, want int) {
	f.t.Helper()
	if got := len(harness.ReplicasOf(f.Cluster, i, 1)); got != want {
		f.t.Errorf("got %d replicas, want %d", got, want)
	}
}

// A drain fails, and a minute later another node is drained. The second drain keeps all copies and names the
// first node, until the operator decides.
func TestDrain_AfterAbandonedDrain(t *testing.T) {
	for name, decide := range map[string]func(f *fleet){
		"Waits": func(f *fleet) {
			harness.WantDrainError(f.t, f.Cluster, 1, 2*time.Minute, "start another")
			f.wantCopies(2, 3)
		},
		"DrainsBoth": func(f *fleet) {
			f.drain(quickDrain, 0, 1)
			f.wantCopies(2, 1)
		},
		"StartsAnother": func(f *fleet) {
			f.grow(1)
			f.drain(20*time.Second, 1)
			f.wantCopies(2, 3)
		},
		"RestartsTheFirst": func(f *fleet) {
			f.stop(0)
			harness.WantDrainError(f.t, f.Cluster, 1, 15*time.Second, "")
			f.Restart(0)
			f.wantCopies(2, 3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
				harness.WantDrainError(t, f.Cluster, 0, 5*time.Second, "start another")
				time.Sleep(time.Minute)
				harness.WantDrainError(t, f.Cluster, 1, 10*time.Second, "node node-0 counts as staying because its drain was abandoned: undrain it")
				f.wantCopies(2, 3)
				decide(f)
				f.wantIntact()
			})
		})
	}
}

// The replicas of an abandoned drain still move to a node that becomes free.
func TestDrain_AbandonedDrainUsesFreeNode(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		harness.WantDrainError(t, f.Cluster, 0, time.Second, "start another")
		time.Sleep(25 * time.Second)
		f.grow(1)
		time.Sleep(20 * time.Second)
		if harness.HasReplicas(f.Cluster, 1, f.Node(0).ID()) {
			t.Errorf("got replicas on node 0, want none:\n%s", harness.ReplicaSets(f.Node(1)))
		}
	})
}

// A drain gives up no copy while a spare is briefly down. The wait ends when the spare returns, is removed, or
// stays away. A spare without a lasting disk is not awaited.
func TestDrain_WhileSpareIsDown(t *testing.T) {
	const why = "node node-5 counts as staying because it went down recently: start it again"
	for name, tt := range map[string]struct {
		ephemeral  bool
		then       func(f *fleet, spare string)
		wantCopies int
	}{
		"Returns": {wantCopies: 5, then: func(f *fleet, _ string) {
			f.Restart(5)
			time.Sleep(10 * time.Second)
		}},
		"IsRemoved": {wantCopies: 3, then: func(f *fleet, spare string) {
			harness.WantErr(f.t, "remove", f.Node(1).Remove(f.t.Context(), spare), nil)
		}},
		"StaysAway": {wantCopies: 3, then: func(f *fleet, _ string) {
			harness.WantDrainError(f.t, f.Cluster, 0, 102*time.Second, why)
		}},
		"Ephemeral": {wantCopies: 3, ephemeral: true},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 5, replicas: 5, ephemeral: tt.ephemeral}, func(t *testing.T, f *fleet) {
				spare := f.Node(f.Add(nil)).ID()
				time.Sleep(10 * time.Second)
				f.stop(5)
				if tt.then != nil {
					harness.WantDrainError(t, f.Cluster, 0, 15*time.Second, why)
					f.wantCopies(1, 5)
					tt.then(f, spare)
				}
				f.drain(quickDrain, 0)
				f.wantCopies(1, tt.wantCopies)
			})
		})
	}
}

// Deliberate drains give up copies without delay.
func TestDrain_Deliberate(t *testing.T) {
	t.Run("ThreeToOneInTurn", func(t *testing.T) {
		runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
			harness.WantDrainError(t, f.Cluster, 0, 30*time.Second, "start another")
			time.Sleep(10 * time.Second)
			f.drain(quickDrain, 1)
			f.wantCopies(2, 1)
		})
	})
	t.Run("FiveToOneWithStops", func(t *testing.T) {
		runFleet(t, fleetOptions{nodes: 5, replicas: 5}, func(t *testing.T, f *fleet) {
			for i := range 2 {
				f.drain(quickDrain, i)
				f.stop(i)
				f.wantCopies(4, 3)
				time.Sleep(6 * time.Second) // The drain may have moved the planner, which then waits for gossip.
			}
			f.drain(quickDrain, 2, 3)
			f.wantCopies(4, 1)
		})
	})
}

// Calls that change a drain at the same instant wait for each other without freezing virtual time.
func TestNode_Undrain_AsDrainReturns(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		n := f.Node(0)
		var calls sync.WaitGroup
		for range 4 {
			calls.Go(func() { _ = n.Drain(harness.Within(t, time.Second)) }) // The drain times out or is undone.
			calls.Go(func() {                                                // Stops with Undrain.
				time.Sleep(time.Second)
				harness.WantErr(t, "undrain", n.Undrain(t.Context()), nil)
			})
		}
		calls.Wait()
		if got := n.Status().Drain; got != "" {
			t.Errorf("got the drain state %q, want none", got)
		}
	})
}
