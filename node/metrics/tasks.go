package metrics

import (
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// taskSets gives the first base.MaxWorkNames sets series of their own. Later sets share the empty name. A set
// keeps its label, because a counter would otherwise jump.
type taskSets struct {
	mu     sync.Mutex        // guards labels
	labels map[string]string // by name
}

// read returns the statistics of a node's sets, with each name replaced by its label.
func (t *taskSets) read(n *node.Node) []bridge.TaskStats {
	all := bridge.TasksOf(n).Stats()
	for i := range all {
		all[i].Set = t.label(all[i].Set)
	}
	return all
}

func (t *taskSets) label(set string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.labels == nil {
		t.labels = map[string]string{}
	}
	if len(t.labels) < base.MaxWorkNames {
		t.labels[set] = printable.Quote(set)
	}
	return t.labels[set]
}

func taskStates(v local, emit emitFunc) {
	states := []string{bridge.TaskWaiting, bridge.TaskRunning, bridge.TaskRetrying, bridge.TaskFinished, bridge.TaskStopping, bridge.TaskPaused}
	for _, state := range states {
		for set, sum := range sumBySet(v.tasks, func(s bridge.TaskStats) uint64 { return uint64(s.States[state]) }) {
			emit(float64(sum), set, state)
		}
	}
}

// byTaskSet returns a counter with a series for each set.
func byTaskSet(name, help string, value func(bridge.TaskStats) uint64) statusFamily {
	return statusFamily{counter(name, help, "set"), func(v local, emit emitFunc) {
		for set, sum := range sumBySet(v.tasks, value) {
			emit(float64(sum), set)
		}
	}}
}

func sumBySet(all []bridge.TaskStats, value func(bridge.TaskStats) uint64) map[string]uint64 {
	sums := map[string]uint64{}
	for _, s := range all {
		sums[s.Set] += value(s)
	}
	return sums
}
