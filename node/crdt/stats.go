package crdt

import (
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt/internal/mesh"
)

// Stats describe one node's copy of a value.
type Stats struct {
	// Kind is "counter" or "set", and Name is the value's name.
	Kind, Name string
	// Keys is the result of Len, and MaxKeys is its limit.
	Keys, MaxKeys int
	// Entries is the size that [Options.MaxEntries] limits, and MaxEntries is that limit.
	Entries, MaxEntries int
	// Refused counts the calls of Add that have returned [ErrFull].
	Refused uint64
	// Peers is the number of other nodes with which the value is exchanged. Unreachable is the number
	// of nodes that gossip sees running, but with which the last exchange failed.
	Peers, Unreachable int
}

// StatsOf describes the values that are open on a node, in no particular order. It does not use the
// network. Package metrics exports the same figures.
func StatsOf(n *node.Node) (all []Stats) {
	for _, s := range mesh.StatsOf(n) {
		all = append(all, Stats(s))
	}
	return all
}
