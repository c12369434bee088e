package loops

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// Local is what a node knows of one loop without asking a shard. It outlasts the loop, so that the counters never
// fall. It is safe for concurrent use.
type Local struct {
	Running      atomic.Bool
	Done, Failed atomic.Uint64 // calls for keys

	progress sync.Map // the Progress of each hold, by its ID
}

// Progress says how far a shard or partition has got.
type Progress struct {
	Finished time.Time // zero before the first round has finished
	Deadline time.Time
}

type registry struct{ byName sync.Map }

// LocalOf returns the node's only Local for a loop.
func LocalOf(n *node.Node, name string) *Local {
	l, _ := bridge.State[registry](n).byName.LoadOrStore(name, &Local{})
	return l.(*Local)
}

// Locals returns the loops that have run on a node, by their names.
func Locals(n *node.Node) map[string]*Local {
	all := map[string]*Local{}
	for name, l := range bridge.State[registry](n).byName.Range {
		all[name.(string)] = l.(*Local)
	}
	return all
}

// Note records the progress of a hold, until Forget is called.
func (l *Local) Note(id ID, p Progress) { l.progress.Store(id, p) }

// Forget ends the effect of Note.
func (l *Local) Forget(id ID) { l.progress.Delete(id) }

// Slowest returns the earliest times among the node's holds. It reports false if the node has no hold.
func (l *Local) Slowest() (slowest Progress, found bool) {
	for _, value := range l.progress.Range {
		p := value.(Progress)
		if !found || p.Finished.Before(slowest.Finished) {
			slowest.Finished = p.Finished
		}
		if !found || p.Deadline.Before(slowest.Deadline) {
			slowest.Deadline = p.Deadline
		}
		found = true
	}
	return slowest, found
}
