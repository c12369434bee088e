//go:build integration

package placement_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// Nodes that hold the quorum of a shard stop without a drain, and no write fails.
func TestShutdown_ScaleDown(t *testing.T) {
	for name, tt := range map[string]struct {
		fleetOptions
		inTurn bool
	}{
		"AtOnce":          {fleetOptions: fleetOptions{nodes: 5}},
		"InTurn":          {fleetOptions: fleetOptions{nodes: max(6, harness.Scale(6, 12))}, inTurn: true},
		"FiveReplicas":    {fleetOptions: fleetOptions{nodes: 6, replicas: 5}},
		"Aged":            {fleetOptions: fleetOptions{nodes: max(5, harness.Scale(5, 9)), aged: true}},
		"AgedEphemeral":   {fleetOptions: fleetOptions{nodes: max(5, harness.Scale(5, 9)), aged: true, ephemeral: true}},
		"EphemeralAtOnce": {fleetOptions: fleetOptions{nodes: max(6, harness.Scale(6, 12)), ephemeral: true}},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, tt.fleetOptions, func(t *testing.T, f *fleet) {
				with, without := f.splitByReplica()
				order := append(with, without...)
				defer f.keepWriting(order[tt.nodes-1])()
				if tt.inTurn {
					for _, i := range order[:tt.nodes-3] {
						f.stop(i)
					}
				} else {
					f.stop(order[:tt.nodes-3]...)
				}
				f.wantIntact()
				f.wantNoWarnings()
			})
		})
	}
}

// A cluster grows, restarts, shrinks and restarts again. No node warns, and restarts move nothing.
func TestShutdown_PlannedChangesAreQuiet(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		restart := func(nodes ...int) {
			for _, i := range nodes {
				f.handOver(i)
				f.stop(i)
				f.Restart(i)
				f.awaitProbe(i)
			}
		}
		added := f.grow(harness.Scale(3, 9))
		f.AwaitSettled()
		before := harness.ReplicaSets(f.Node(0))
		restart(harness.Others(f.Cluster)...)
		if after := harness.ReplicaSets(f.Node(0)); after != before {
			t.Errorf("restarts moved replicas from\n%vto\n%v", before, after)
		}
		defer f.keepWriting(harness.AddClient(f.Cluster))()
		f.handOver(added...)
		f.stop(added...)
		restart(0, 1, 2)
		time.Sleep(time.Duration(harness.Scale(10, 400)) * time.Second)
		f.wantIntact()
		f.wantNoWarnings()
	})
}

// Random nodes stop at random times while replicas move to new nodes, perhaps after a crash.
func TestShutdown_RandomOrders(t *testing.T) {
	for _, seed := range harness.Seeds(2, 24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3, ephemeral: seed%2 == 1, aged: seed%3 == 2}, func(t *testing.T, f *fleet) {
				r := rand.New(rand.NewPCG(seed, 0))
				f.grow(2 + r.IntN(5))
				time.Sleep(28*time.Second + time.Duration(r.IntN(15000))*time.Millisecond)
				order := slices.Concat(f.splitByReplica())
				r.Shuffle(len(order), func(i, k int) { order[i], order[k] = order[k], order[i] })
				leaving := order[3:]
				if r.IntN(3) == 0 {
					f.Kill(leaving[0])
					leaving = leaving[1:]
				} else {
					defer f.keepWriting(order[0])()
				}
				delays, unit := r.Perm(len(leaving)), time.Duration(r.IntN(1500))*time.Millisecond
				harness.Concurrently(len(leaving), func(k int) {
					time.Sleep(time.Duration(delays[k]) * unit)
					f.stop(leaving[k])
				})
				f.wantIntact()
			})
		})
	}
}

// Two of three nodes restart together. No node is spare, so the second waits for the first to return.
func TestShutdown_WaitsForRestart(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		defer f.keepWriting(2)()
		harness.Concurrently(2, func(i int) {
			f.stop(i)
			time.Sleep(6 * time.Second)
			f.Restart(i)
		})
		f.wantNoWarnings()
	})
}

// A stop that takes a quorum away says what was lacking.
func TestShutdown_QuorumLost(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes int
		stop  func(f *fleet) error
		want  string
	}{
		"Together": {3, func(f *fleet) error { return f.tryStop(0, 1) }, "no spare node"},
		"HandOverAfterCrash": {3, func(f *fleet) error {
			f.Kill(0)
			f.handOver(1)
			return f.tryStop(1)
		}, "no spare node"},
		"NoTime": {5, func(f *fleet) error {
			with, _ := f.splitByReplica()
			f.stop(with[0])
			defer f.Close(with[1])
			return f.Node(with[1]).Shutdown(harness.Within(f.t, 200*time.Millisecond))
		}, "the time ran out"},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: tt.nodes}, func(t *testing.T, f *fleet) {
				if err := tt.stop(f); !errors.Is(err, node.ErrQuorumLost) || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want ErrQuorumLost with %q", err, tt.want)
				}
			})
		})
	}
}

// The last nodes with disks stop in turn without an error, however the first node has ended and
// whatever gossip knows about that.
func TestShutdown_LastNodesInTurn(t *testing.T) {
	for name, endFirst := range map[string]func(f *fleet){
		"AfterShutdown": func(f *fleet) { f.stop(0) },
		"AfterCrash":    func(f *fleet) { f.Kill(0) },
		"AfterSilence":  func(f *fleet) { f.Isolate(0) },
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
				endFirst(f)
				if took := f.stop(1) + f.stop(2); took > gracePeriod {
					t.Errorf("the stops took %v, want at most %v", took, gracePeriod)
				}
			})
		})
	}
}

// A crashed node is no spare node, even if the deadline comes before gossip has noticed the crash.
func TestShutdown_ShortDeadlineAfterCrash(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		f.Kill(0)
		defer f.Close(1)
		harness.WantErr(t, "shut down", f.Node(1).Shutdown(harness.Within(t, 4*time.Second)), nil)
	})
}

// A whole cluster stops quickly and quietly, although every node has sessions to end.
func TestShutdown_AllNodes(t *testing.T) {
	for nodes, limit := range map[int]time.Duration{1: 100 * time.Millisecond, 5: 3 * time.Second} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: nodes}, func(t *testing.T, f *fleet) {
				for _, n := range f.Nodes() {
					harness.MustLock(t, n.ShardAt(1), n.Name())
				}
				time.Sleep(f.Node(0).DrainTimeout()) // Shutdown would wait for newer locks.
				if took := f.stop(harness.Others(f.Cluster)...); took > limit {
					t.Errorf("the stop took %v, want at most %v", took, limit)
				}
				f.wantNoWarnings()
			})
		})
	}
}

// A replica that gossip sees alive but that gets no entries fails the probes, and does not count
// toward the quorum that a stop must leave.
func TestShutdown_BesideExcludedReplica(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		harness.AddClient(f.Cluster) // The client relays gossip.
		f.Drop(2, 0)
		f.Drop(2, 1)
		time.Sleep(15 * time.Second)
		if f.ready(2) {
			t.Error("the excluded node is ready")
		}
		if err := f.Node(0).CheckStartup(t.Context()); err == nil || !strings.Contains(err.Error(), "node-2") {
			t.Errorf("startup probe: got %v, want an error that names node-2", err)
		}
		f.Drop(2, f.Add(nil))
		f.stop(0)
		f.wantIntact()
	})
}
