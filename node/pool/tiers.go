package pool

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/pool/internal/assign"
)

// The tiers of workers. A tier gets only the partitions that the earlier tiers have no room for.
const (
	tierFit = iota
	tierUnfit
	tierDraining
)

// tierInterval is how often the planner looks at the tiers. A crash loop ends without an event.
const tierInterval = time.Second

// tiersOf returns the tier of each node by its UUID, and leaves out those in tierFit.
func tiersOf(n *node.Node) map[string]int {
	tiers := map[string]int{}
	for m := range n.Members() {
		if m.Draining {
			tiers[m.ID] = tierDraining
		} else if m.Unfit != "" {
			tiers[m.ID] = tierUnfit
		}
	}
	return tiers
}

// watchTiers fires changed whenever the tiers may have changed, until ctx ends.
func watchTiers(ctx context.Context, n *node.Node, changed *signal) {
	var last map[string]int
	for sleep(ctx, tierInterval) {
		if tiers := tiersOf(n); last == nil || !maps.Equal(tiers, last) {
			last = tiers
			changed.fire()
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
	in, why := w.planInput(w.view.Load()), "they are being handed over"
	for _, m := range assign.Plan(in) {
		in.Table[m.Partition] = m.Slot
	}
	if slices.ContainsFunc(in.Table, func(s assign.Slot) bool { return s.Worker == w.n.ID() }) {
		why = "no other worker has room for them: start another"
	}
	return fmt.Errorf("this node still has %d partitions of pool %q: %s", left, w.name, why)
}
