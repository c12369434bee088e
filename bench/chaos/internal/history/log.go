package history

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
	"unique"
)

// Events is a history. The events of one process are in the order of their first emission.
type Events []*Event

// Of returns the events of the given kinds.
func (h Events) Of(kinds ...Kind) (found Events) {
	for _, e := range h {
		if slices.Contains(kinds, e.Kind) {
			found = append(found, e)
		}
	}
	return found
}

// ByName groups the events by their names. The groups are sorted by name.
func (h Events) ByName() (groups []Events) {
	named := map[string]Events{}
	for _, e := range h {
		named[e.Name] = append(named[e.Name], e)
	}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		groups = append(groups, named[name])
	}
	return groups
}

// A Log collects the events of all processes. The zero value is empty. It is safe for concurrent
// use.
type Log struct {
	mu       sync.Mutex // guards the fields below
	events   Events
	open     map[uint64]*Event                // events with an unknown outcome, by ID
	progress map[int]map[string]time.Duration // by node and activity
	holds    map[string]*Event                // by name: the hold with the highest token
	beats    map[string]*Event                // by name: the latest beat
	ids      map[int]string                   // by node: its latest UUID
}

// Add adds an event, or replaces the open event with the same ID.
func (l *Log) Add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open, l.progress = map[uint64]*Event{}, map[int]map[string]time.Duration{}
		l.holds, l.ids = map[string]*Event{}, map[int]string{}
		l.beats = map[string]*Event{}
	}
	if e.Kind == Progress {
		if l.progress[e.Node] == nil {
			l.progress[e.Node] = map[string]time.Duration{}
		}
		l.progress[e.Node][e.Name] = max(l.progress[e.Node][e.Name], e.Start)
		return
	}
	stored := l.open[e.ID]
	if stored == nil {
		stored = new(Event)
		l.events = append(l.events, stored)
	}
	// A long run repeats these strings very often.
	e.Kind, e.Outcome = unique.Make(e.Kind).Value(), unique.Make(e.Outcome).Value()
	e.Name = unique.Make(e.Name).Value()
	*stored = e
	if e.Outcome == Unknown {
		l.open[e.ID] = stored
	} else {
		delete(l.open, e.ID)
	}
	switch e.Kind {
	case Started:
		l.ids[e.Node] = e.Value
		delete(l.progress, e.Node) // the new process declares its own activities
	case Beat:
		l.beats[e.Name] = stored
	case Hold:
		if old := l.holds[e.Name]; old == nil || old.Token < e.Token {
			l.holds[e.Name] = stored
		}
	}
}

// Holder returns the node that last had the named hold, or 0 if no node has had it.
func (l *Log) Holder(name string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.holds[name]; e != nil {
		return e.Node
	}
	return 0
}

// Share returns how many units of a class of steady work had their latest beat on the node, and how
// many units there are.
func (l *Log) Share(node int, class string) (held, all int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.beats {
		if e.Note != class {
			continue
		}
		all++
		if e.Node == node {
			held++
		}
	}
	return held, all
}

// NodeID returns the UUID with which the node last started.
func (l *Log) NodeID(node int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ids[node]
}

// Stalled lists the activities that have completed no round that began after the given time.
func (l *Log) Stalled(nodes int, since time.Duration) (stalled []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for node := NoNode; node < nodes; node++ {
		where := fmt.Sprint("node ", node)
		if node == NoNode {
			where = "cluster"
		} else if len(l.progress[node]) == 0 {
			stalled = append(stalled, where+": start")
		}
		for name, at := range l.progress[node] {
			if at <= since {
				stalled = append(stalled, where+": "+name)
			}
		}
	}
	slices.Sort(stalled)
	return stalled
}

// Events returns the history. Call it after all processes have stopped.
func (l *Log) Events() Events {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.events
}
