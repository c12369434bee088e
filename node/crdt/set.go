package crdt

import (
	"iter"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt/internal/state"
)

// A Set holds strings that expire. An add wins over a concurrent remove.
type Set struct{ value }

// NewSet opens the set with a name of 1 to 256 bytes. An element stays for the lifetime, which is
// 100 ms to 366 days, after its last Add. NewSet does not block, and the node need not be ready.
//
// It returns [node.ErrConflict] if the set is already open on this node, [node.ErrClosed] if the
// node is stopping, and [node.ErrInvalid] or [node.ErrTooLarge] for a bad argument.
func NewSet(n *node.Node, name string, lifetime time.Duration, o *Options) (*Set, error) {
	v, err := open(n, state.Set, name, lifetime, o)
	if err != nil {
		return nil, err
	}
	return &Set{v}, nil
}

// Add adds an element of 1 to 1024 bytes, or restarts its lifetime.
//
// Add returns [ErrFull], [node.ErrClosed], or [node.ErrInvalid] or [node.ErrTooLarge] for a bad
// element. After an error, nothing has changed.
func (s *Set) Add(element string) error {
	return s.write("add to", element, func(st *state.State, now time.Duration) error { return st.Insert(element, now) })
}

// Remove undoes the adds of the element that have reached this node. Other adds stay in effect, so
// call Sync first if the set has just been opened. Removing an absent element does nothing.
//
// Remove returns the errors of Add, except that it also works in a full set.
func (s *Set) Remove(element string) error {
	return s.write("remove from", element, func(st *state.State, now time.Duration) error {
		st.Remove(element, now)
		return nil
	})
}

// Contains reports whether the element is in this node's copy of the set.
func (s *Set) Contains(element string) bool { return s.get(element) != 0 }

// All yields a sorted snapshot of the elements. The loop may use the set.
func (s *Set) All() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, p := range s.sorted() {
			if !yield(p.Key) {
				return
			}
		}
	}
}
