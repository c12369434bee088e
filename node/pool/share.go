package pool

import (
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
)

// share counts the partitions that this worker will have after the planner's next step.
func (w *worker) share() (count int) {
	v, self := w.view.Load(), w.n.ID()
	if !w.member.Current() {
		return work.UnknownShare
	}
	in := v.planInput(v.tiers(w.n.Members()))
	for _, m := range assign.Plan(in) {
		in.Table[m.Partition] = m.Slot
	}
	for _, slot := range in.Table {
		if slot.Worker == self {
			count++
		}
	}
	return count
}
