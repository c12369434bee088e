package pool

import (
	"slices"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// maxBlocked limits the partitions that a registration names, because every worker reads that record.
const maxBlocked = 1000

// markOverdue tells the planner that the slot's work hangs, until forget is called. Before DrainTimeout has passed,
// the partition is better off on this node, where the next callback waits for the old one.
func (s *slot) markOverdue() (forget func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overdue[s.id] = true
	s.member.Refresh()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.overdue, s.id)
		s.member.Refresh()
	}
}

// declareOverdue adds to a registration what the worker cannot run because of work that hangs. That work blocks
// the partitions that share its keys, and takes up places of OwnOptions.Max.
func (w *worker) declareOverdue(r *registration) {
	size := w.view.Load().Partitions
	w.mu.Lock()
	defer w.mu.Unlock()
	var blocked []uint64
	for id := range w.overdue {
		for index := id.index; index < size; index += id.size {
			blocked = append(blocked, uint64(index))
		}
	}
	slices.Sort(blocked)
	r.Blocked = assign.UnitsOf(blocked[:min(len(blocked), maxBlocked)]...)
	switch {
	case r.Max > len(w.overdue):
		r.Max -= len(w.overdue)
	case r.Max > 0: // No place is left, but a Max of zero would mean no limit.
		r.Restriction = assign.Restriction{Closed: true, Unfit: true}
	}
}
