package loops

import (
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// Local is what a node knows of one loop without asking a shard. It outlasts the loop, so that the counters never
// fall. It is safe for concurrent use.
type Local struct {
	Running      atomic.Bool
	Done, Failed atomic.Uint64 // calls for keys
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
