//go:build integration

package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Under all workloads, two of three nodes lose their disks. Two operators recover the shards during a
// further fault. The survivor was the owner and has every acknowledged write, so all guarantees must hold.
func TestLostQuorum(t *testing.T) {
	first, last := seeds(t, 1, 100)
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			var events history.Log
			var base node.Token
			synctest.Test(t, func(t *testing.T) {
				v := newVirtualCluster(t, 3, nodetest.Options{Shards: 1, Seed: seed, SnapshotEntries: 30}, &events)
				s := &schedule.Schedule{
					Cluster: v, Nodes: 3, Shards: 1, Seed: seed, Duration: 2 * time.Second,
					RecoverWithin: 2 * time.Minute, Log: &events, Now: v.now, Logf: t.Logf,
				}
				s.Faults = []schedule.Fault{fault("lost-quorum", func(x schedule.Target) { base = v.loseAndRecover(seed, x.Rand) }, nil)}
				v.must(s.Run(t.Context()))
				v.compareReplicas()
			})
			if base == 0 {
				t.Error("the shard was not recovered")
			}
			for checker, found := range violations(withoutBase(events.Events(), uint64(base))) {
				t.Errorf("violation of %q: %s", checker, found[0].Text)
			}
		})
	}
}

// loseAndRecover replaces all nodes but the owner of shard 1, recovers, and returns the shard's base.
func (v *virtualCluster) loseAndRecover(seed uint64, r *rand.Rand) node.Token {
	survivor := v.c.AwaitOwner(1)
	lost := []int{(survivor + 1) % 3, (survivor + 2) % 3}
	for _, i := range lost {
		v.crash(i, true)
	}
	for _, i := range lost {
		v.c.Wipe(i)
		v.must(v.Start(i))
	}
	time.Sleep(10 * time.Second)
	var operators sync.WaitGroup
	for _, i := range lost {
		operators.Go(func() { v.recoverAt(i) }) // stops after its attempts
	}
	v.c.Await("the recovery to begin", func() bool { return v.c.Term(1, survivor) == 0 || v.c.Node(survivor).JobsHeld() })
	time.Sleep(time.Duration(r.Int64N(int64(5 * time.Millisecond))))
	victim := []int{survivor, lost[0]}[seed/2%2]
	if seed%2 == 1 {
		v.crash(victim, true)
		v.must(v.Start(victim))
	} else {
		v.c.Isolate(victim)
		time.Sleep(3 * time.Second)
		v.c.Heal()
	}
	operators.Wait()
	v.c.AwaitReady()
	v.must(v.c.Node(survivor).ResumeJobs(v.t.Context()))
	base, err := v.c.Node(survivor).ShardAt(1).Base(v.t.Context())
	v.must(err)
	return base
}

// recoverAt repeats the command at node i until no shard is stopped.
func (v *virtualCluster) recoverAt(i int) {
	var err error
	for range 30 {
		if n := v.c.Node(i); n != nil {
			var plan node.RecoveryPlan
			plan, err = n.PlanRecovery(v.t.Context(), nil)
			if err == nil && len(plan.Shards) > 0 {
				err = n.Recover(v.t.Context(), plan.Confirmation, nil)
			}
			if err == nil {
				return
			}
		}
		time.Sleep(time.Second)
	}
	v.t.Errorf("recover at node %d: %v", i, err)
}

// withoutBase gives the register's recovered value its original revision back, because a recovery raises
// that revision to the base without a write. A lost write then shows as a read of an outdated revision.
func withoutBase(h history.Events, base uint64) history.Events {
	calls := h.Of(history.Get, history.Put, history.Swap, history.Change)
	original := base
	if i := slices.IndexFunc(calls, func(e *history.Event) bool { return e.Revision == base }); i >= 0 {
		for _, e := range calls {
			if e.Value == calls[i].Value && e.Revision != 0 {
				original = min(original, e.Revision)
			}
		}
	}
	for _, e := range calls {
		if e.Revision == base {
			e.Revision = original
		}
		if e.Previous == base {
			e.Previous = original
		}
	}
	return h
}
