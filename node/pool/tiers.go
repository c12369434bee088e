package pool

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/upper/roster"
)

// tierInterval is the least time between two looks of the planner at the tiers.
const tierInterval = time.Second

// tiers returns the tier of each worker by its UUID; see assign.Tiers.
func (v *view) tiers(members iter.Seq[node.Member]) map[string]int {
	return roster.Tiers(members, v.workers)
}

// watchTiers fires tiersChanged whenever the tiers may have changed, until ctx ends.
func (w *worker) watchTiers(ctx context.Context) {
	var membersChanged syncx.Notifier
	var watcher sync.WaitGroup
	defer watcher.Wait()
	watcher.Go(func() { // Stops when ctx ends.
		for _, err := range w.n.WatchMembers(ctx) {
			if err != nil {
				return
			}
			membersChanged.Notify()
		}
	})
	var last map[string]int
	for syncx.Sleep(ctx, tierInterval) {
		gossiped, changed := membersChanged.Next(), w.viewChanged.Next()
		members := slices.Collect(w.n.Members())
		if tiers := w.view.Load().tiers(slices.Values(members)); last == nil || !maps.Equal(tiers, last) {
			last = tiers
			w.tiersChanged.Notify()
		}
		if slices.ContainsFunc(members, func(m node.Member) bool { return m.Unfit == node.UnfitRestarts }) {
			// Keep polling, because gossip sends no event when a member stops counting as UnfitRestarts.
			continue
		}
		select {
		case <-gossiped:
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// outranked reports whether some active worker is of an earlier tier than the given one.
func outranked(workers []assign.Worker, id string) bool {
	i := slices.IndexFunc(workers, func(w assign.Worker) bool { return w.ID == id })
	return i >= 0 && slices.ContainsFunc(workers, func(w assign.Worker) bool {
		return w.State == assign.Active && w.Tier < workers[i].Tier
	})
}

// checkDrained returns nil once the worker neither holds nor wants a partition.
func (w *worker) checkDrained() error {
	w.mu.Lock()
	left := len(w.last)
	w.mu.Unlock()
	if left == 0 {
		return nil
	}
	in, why := w.planInput(w.view.Load()), "they are being handed over, or their callbacks have not returned"
	for _, m := range assign.Plan(in) {
		in.Table[m.Partition] = m.Slot
	}
	if slices.ContainsFunc(in.Table, func(s assign.Slot) bool { return s.Worker == w.n.ID() }) {
		why = "no other worker has room for them: start another"
	}
	return fmt.Errorf("this node still has %d partitions of pool %q: %s", left, w.name, why)
}
