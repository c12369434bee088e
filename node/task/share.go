package task

import (
	"github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/upper/roster"
)

// share counts the keys that this worker will have after the planner's next round.
func (w *worker) share() int {
	workers, self := w.plan.registrations(), w.n.ID()
	if _, registered := workers[self]; !registered || !w.member.Current() {
		return work.UnknownShare
	}
	b := newBalance(w.name, workers, roster.Tiers(w.n.Members(), workers))
	for _, key := range w.plan.keys() {
		b.update(key, !w.nodeTasks.IsPaused(w.name, key), w.plan.assignment(key))
	}
	b.revise()
	if s := b.shares[self]; s != nil {
		return s.size()
	}
	return 0
}
