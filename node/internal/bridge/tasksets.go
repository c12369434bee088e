package bridge

import (
	"cmp"
	"slices"
	"sync"
)

// TaskStats describes a node's part of one task set. The counters begin when the set is opened.
type TaskStats struct {
	Set    string
	States map[string]int // the number of tasks in each state, such as TaskRunning
	// Restarts counts the runs that ended for another run: after a failure, a new value or Set.Restart.
	Restarts uint64
	// Moves counts the runs that ended because the node handed their key over or lost it.
	Moves uint64
	// FailedStops counts the runs that failed after their context had ended.
	FailedStops uint64
}

// Tasks is what package task shares with the other features of a node.
type Tasks struct {
	// OnResult, if set before a set runs, gets the first error of each run, or nil, when the run's function
	// and goroutines have returned. The error of an ended context does not count. It must not block.
	OnResult func(set string, err error)

	stats  sync.Map // from a set's name to its func() TaskStats
	paused sync.Map // has a taskID as each key
}

type taskID struct{ set, key string }

// TasksOf returns the Tasks of a node.
func TasksOf(n Node) *Tasks { return State[Tasks](n) }

// AddSet makes Stats include a set.
func (t *Tasks) AddSet(name string, stats func() TaskStats) { t.stats.Store(name, stats) }

// Stats describes the sets that the node has opened, sorted by name. It visits every task.
func (t *Tasks) Stats() (all []TaskStats) {
	for _, stats := range t.stats.Range {
		all = append(all, stats.(func() TaskStats)())
	}
	slices.SortFunc(all, func(a, b TaskStats) int { return cmp.Compare(a.Set, b.Set) })
	return all
}

// Pause keeps this node from ever starting a key. It needs no quorum, and stores nothing. Call it
// before the set runs.
func (t *Tasks) Pause(set, key string) { t.paused.Store(taskID{set, key}, nil) }

// IsPaused reports whether Pause was called for a key.
func (t *Tasks) IsPaused(set, key string) bool {
	_, paused := t.paused.Load(taskID{set, key})
	return paused
}
