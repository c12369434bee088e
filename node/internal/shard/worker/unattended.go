package worker

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/shard"
)

// patience is how long the cluster may take to bring a shard and a call of Own together. Health reports
// a shard only if the shard has been without a callback, and a call has run on some node, for that long.
// Each fact is timed by the node that knows it, so the reports need no polling and no common clock.
const patience = time.Minute

// Unattended reports whether o has been without a callback of the program for patience. Either the
// program does not call Own on this node, or one of its calls cannot start a callback under o.
func (reg *Registry) Unattended(o *shard.Ownership) bool {
	if o.Local().ID == 0 || !reg.isLongAgo(o.Since()) {
		return false
	}
	if calls := reg.programCalls(); len(calls) > 0 {
		return slices.ContainsFunc(calls, func(w *worker) bool { return reg.isLongAgo(w.began) && !w.hasStarted(o) })
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.isLongAgo(reg.lastEnded)
}

// isSteady reports whether w is a call of the program that has run for patience.
func (reg *Registry) isSteady(w *worker) bool { return w.belongsToProgram() && reg.isLongAgo(w.began) }

func (reg *Registry) programCalls() []*worker {
	return slices.DeleteFunc(reg.all(), func(w *worker) bool { return !w.belongsToProgram() })
}

func (reg *Registry) isLongAgo(t time.Duration) bool { return reg.rt.Clock.Fast()-t >= patience }

// belongsToProgram is false for the calls that task sets, entities and the etcd API make. The context decides,
// because a call may do the program's work although its runs count for no set.
func (w *worker) belongsToProgram() bool { return w.foreground }

// hasStarted reports whether fn runs under o, or has finished under o.
func (w *worker) hasStarted(o *shard.Ownership) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running[o.Local()] == o || w.finished[o.Local()] >= o.Token()
}
