//go:build integration

package main

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Random faults and maintenance violate no guarantee and none of nodetest's invariants, while all
// features run together. The command in ./mutants relies on the test's name.
func TestOperator(t *testing.T) {
	first, last := seeds(t, 4, 1000) // The fourth seed is the first with encryption.
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			checkHistory(t, seed, func(events *history.Log) {
				synctest.Test(t, func(t *testing.T) { operate(t, seed, events) })
			})
		})
	}
}

// An operator adds maintenance to the faults of a virtual cluster.
type operator struct {
	*virtualCluster
	// losesDisks selects wipes and flipped bits instead of drains and single replicas. A wipe of the only copy
	// of a shard would lose data without any fault of the library.
	losesDisks bool
	commands   *sync.WaitGroup
	disks      map[int]vfs.FS
}

func operate(t *testing.T, seed uint64, events *history.Log) {
	r := rand.New(rand.NewPCG(seed, 1))
	op := operator{losesDisks: r.IntN(2) == 0, commands: new(sync.WaitGroup)}
	defer op.commands.Wait()

	// Nodes, shards and encryption cost time, so most seeds have few.
	nodes := pick(r, 3, 3, 3, 3, 3, 4, 5)
	o := nodetest.Options{Shards: pick(r, 1, 1, 2), Replicas: min(op.pickReplicas(r), 3), Seed: seed, SnapshotEntries: 30}
	if r.IntN(4) == 0 {
		o.Secret = []byte("the secret of the virtual fault lab")
	}
	// With the short delay, the replicas of a node that is down start to move during a run.
	replaceAfter := pick(r, 0, 10*time.Second)
	o.Config = func(_ int, c *node.Config) { c.ReplaceAfter = replaceAfter }
	op.disks = watchDisks(&o.Env)
	t.Logf("%d nodes, %d shards, %d replicas, ReplaceAfter %v", nodes, o.Shards, o.Replicas, replaceAfter)

	began := time.Now()
	t.Cleanup(func() { checkClockBase(t, began, events.Events()) }) // runs after the cluster has stopped
	workloads := append(workload.All(), loops(t), interruptedWork(t), mixedReleases(t))
	op.virtualCluster = newVirtualCluster(t, nodes, o, events, workloads...)
	s := op.schedule(seed)
	s.Faults = op.deck()
	op.must(s.Run(t.Context()))

	// Maintenance that no fault disturbs must succeed. It doubles the cost of a run, so only the first three
	// of every twelve seeds end with it.
	maintenance := []schedule.Fault{op.completeDrain(), op.completeResize(), op.rollout()}
	if i := int((seed - 1) % 12); i < len(maintenance) {
		op.commands.Wait()
		s = op.schedule(seed)
		s.Faults = maintenance[i : i+1]
		s.Duration = time.Second
		op.must(s.Run(t.Context()))
	}
}

func (op operator) pickReplicas(r *rand.Rand) int {
	if op.losesDisks {
		return pick(r, 3, 5)
	}
	return pick(r, 1, 3, 5)
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// violate fails the test in the format that the command in ./mutants reads.
func violate(t *testing.T, check, format string, args ...any) {
	t.Helper()
	t.Errorf("violation of %q: %s", check, fmt.Sprintf(format, args...))
}
