package task

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/roster"
	"github.com/oarlock/oarlock/node/internal/taskstore"
)

const (
	// settleTime is how long after its own registration a worker begins to plan. Workers that start or
	// recover together register in that time, so the first of them does not get every key.
	settleTime = 500 * time.Millisecond
	// The planner pauses after each round, so that the next round covers several changes. A round visits
	// every key, so the pause grows with the keys.
	minPlanPause    = 10 * time.Millisecond
	planPausePerKey = 10 * time.Microsecond
	// tierInterval is the time between two looks at the workers' fitness.
	tierInterval = time.Second
	// maxPlanWrites is how many transactions the planner has under way.
	maxPlanWrites = 8
)

// lead runs the planner until ctx ends.
func (w *worker) lead(ctx context.Context, lead *node.Leadership) error {
	syncx.Sleep(ctx, w.rt.Allow(settleTime)-w.member.Age())
	shard := w.store.PlanShard().Guarded(lead)
	return w.retry(ctx, "store the plan", func(ctx context.Context) error { return w.keepPlanning(ctx, shard) })
}

// keepPlanning revises the plan after each change of the keys, the plan or the workers' tiers.
func (w *worker) keepPlanning(ctx context.Context, shard *node.Shard) error {
	for ctx.Err() == nil {
		planChanged, keysChanged, holdersChanged := w.plan.changed.Next(), w.keysChanged.Next(), w.holdersChanged.Next()
		workers, current := w.plan.snapshot()
		tiers := roster.Tiers(w.n.Members(), workers)
		if err := w.storeChanges(ctx, shard, current, revise(w.runnableKeys(current), current, workers, tiers)); err != nil {
			return err
		}
		syncx.Sleep(ctx, max(minPlanPause, time.Duration(len(current))*planPausePerKey))
		for unchanged := true; unchanged; {
			unchanged = false
			select {
			case <-planChanged:
			case <-keysChanged:
			case <-holdersChanged:
			case <-ctx.Done():
			case <-time.After(tierInterval):
				unchanged = maps.Equal(tiers, roster.Tiers(w.n.Members(), workers))
			}
		}
	}
	return context.Cause(ctx)
}

// runnableKeys returns the keys that need a node. In a shard that this node cannot read, those are
// the keys that have a node now.
func (w *worker) runnableKeys(current map[string]storedAssignment) (keys []string) {
	readable := make([]bool, w.shards)
	for _, h := range w.allHolders() {
		readable[h.keys.index] = true
		h.mirror.mu.Lock()
		for key, record := range h.bucket.records {
			if !record.Paused {
				keys = append(keys, key)
			}
		}
		h.mirror.mu.Unlock()
	}
	for key := range current {
		if !readable[groupOf(key, w.shards)] {
			keys = append(keys, key)
		}
	}
	return keys
}

// revise returns the assignments that should change. The zero value deletes an assignment.
func revise(keys []string, current map[string]storedAssignment, workers map[string]registration, tiers map[string]int) map[string]taskstore.Assignment {
	changes := map[string]taskstore.Assignment{}
	for key := range current {
		changes[key] = taskstore.Assignment{}
	}
	for key, target := range targets(keys, current, workers, tiers) {
		stored, next := current[key], taskstore.Assignment{Holder: target}
		if _, serves := workers[stored.Holder]; serves && stored.Holder != target {
			next = taskstore.Assignment{Holder: stored.Holder, Next: target}
		}
		changes[key] = next
		if next == stored.Assignment {
			delete(changes, key)
		}
	}
	return changes
}

// targets returns the node on which each key should end up. It treats each key as a partition of a
// pool.
func targets(keys []string, current map[string]storedAssignment, workers map[string]registration, tiers map[string]int) map[string]string {
	// If all workers are leaving, they keep their keys and share the rest.
	in := assign.Input{OnlyRepair: true}
	for _, r := range workers {
		in.OnlyRepair = in.OnlyRepair && r.Leaving
	}
	for id, r := range workers {
		w := assign.Worker{ID: id, Weight: 1, Tier: tiers[id]}
		if r.Leaving && !in.OnlyRepair {
			w.State = assign.Leaving
		}
		in.Workers = append(in.Workers, w)
	}
	// A worker with too many keys gives up its last keys. Those that have yet to arrive therefore come
	// last.
	var resting, moving []string
	for _, key := range slices.Sorted(slices.Values(keys)) {
		if next, ok := workers[current[key].Next]; ok && !next.Leaving {
			moving = append(moving, key)
		} else {
			resting = append(resting, key)
			in.Table = append(in.Table, assign.Slot{Worker: current[key].Holder})
		}
	}
	for _, key := range moving {
		in.Table = append(in.Table, assign.Slot{Worker: current[key].Next})
	}
	for _, m := range assign.Plan(in) {
		in.Table[m.Partition] = m.Slot
	}
	byKey := make(map[string]string, len(keys))
	for i, key := range slices.Concat(resting, moving) {
		byKey[key] = in.Table[i].Worker
	}
	callOffNeedless(byKey, moving, current, in.Workers)
	return byKey
}

// callOffNeedless leaves a moving key with its holder if the counts are as even without the move.
func callOffNeedless(targets map[string]string, moving []string, current map[string]storedAssignment, workers []assign.Worker) {
	counts, byID := map[string]int{}, map[string]assign.Worker{}
	for _, target := range targets {
		counts[target]++
	}
	for _, w := range workers {
		byID[w.ID] = w
	}
	for _, key := range moving {
		from, to := byID[current[key].Holder], byID[targets[key]]
		mayKeep := from.ID != "" && from.State == assign.Active && from.Tier == to.Tier
		if mayKeep && counts[from.ID] < counts[to.ID] {
			targets[key] = from.ID
			counts[from.ID]++
			counts[to.ID]--
		}
	}
}

// storeChanges writes assignments, and waits until this node's plan has them. A transaction does
// nothing if one of its records has changed meanwhile, and that change causes another round.
func (w *worker) storeChanges(ctx context.Context, shard *node.Shard, current map[string]storedAssignment, changes map[string]taskstore.Assignment) error {
	var writing errgroup.Group
	writing.SetLimit(maxPlanWrites)
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(changes)), fsm.MaxTxnOps/2) {
		var txn node.Txn
		for _, key := range keys {
			w.addAssignment(&txn, key, current[key].revision, changes[key])
		}
		writing.Go(func() error { // Stops with ctx.
			result, err := shard.Txn(ctx, txn)
			if err != nil || !result.Succeeded {
				return err
			}
			return w.plan.awaitRevision(ctx, result.Revision)
		})
	}
	return writing.Wait()
}

// addAssignment makes a transaction replace the assignment that has the given revision.
func (w *worker) addAssignment(txn *node.Txn, key string, revision node.Revision, a taskstore.Assignment) {
	name := keyspace.TaskAssignments(w.name) + key
	op := node.DeleteOp(name)
	if a.Holder != "" {
		op = node.PutOp(name, a.Encode(), nil)
	}
	txn.If = append(txn.If, node.ModIs(name, revision))
	txn.Then = append(txn.Then, op)
}
