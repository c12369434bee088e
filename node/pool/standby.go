package pool

import (
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// expectedTable returns the plan's table, in which the partitions of failed workers may already have their
// next workers. The result can change with the view, and when gossiped is closed.
//
// After a worker's sessions have expired, an election, a plan and the new locks take several commits in a
// row. In a slow cluster, the next workers therefore queue for the locks beforehand. Their requests disturb
// no holder that is still alive. The plans of large pools, and those that follow loads, cannot be predicted.
func (w *worker) expectedTable(v *view) (table assign.Table, gossiped <-chan struct{}) {
	predictable := len(v.workers) < largePool && w.opts.Load().Load == nil && len(v.table) == v.Partitions
	if !predictable {
		return v.table, nil
	}
	parts := bridge.Of(w.n)
	gossiped = parts.Gossip.Changed()
	if parts.Runtime.Timing().Slack == 0 || !w.member.Current() {
		return v.table, gossiped
	}
	failed := map[string]bool{}
	for m := range w.n.Members() {
		if m.State == node.MemberFailed && v.workers[m.ID].State != WorkerRestarting {
			failed[m.ID] = true
		}
	}
	if !slices.ContainsFunc(v.table, func(s assign.Slot) bool { return failed[s.Worker] }) {
		return v.table, gossiped
	}
	return withoutWorkers(w.planInput(v), failed), gossiped
}

// withoutWorkers returns the table in which only the partitions of the failed workers have moved. Nothing
// moves if most workers seem to have failed, because the fault is then more likely on this node.
func withoutWorkers(in assign.Input, failed map[string]bool) assign.Table {
	all := len(in.Workers)
	in.Workers = slices.DeleteFunc(in.Workers, func(w assign.Worker) bool { return failed[w.ID] })
	if 2*len(in.Workers) < all {
		return in.Table
	}
	for _, m := range assign.Plan(in) {
		if failed[in.Table[m.Partition].Worker] {
			in.Table[m.Partition] = m.Slot
		}
	}
	return in.Table
}
