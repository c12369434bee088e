package crdt

import (
	"iter"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt/internal/state"
)

// A Counter holds, for each key, the sum of what all nodes have added within a sliding window.
type Counter struct{ value }

// NewCounter opens the counter with a name of 1 to 256 bytes. An amount counts for the lifetime,
// which is 100 ms to 366 days, and for up to a sixtieth longer. NewCounter does not block, and the
// node need not be ready.
//
// It returns [node.ErrConflict] if the counter is already open on this node, [node.ErrClosed] if
// the node is stopping, and [node.ErrInvalid] or [node.ErrTooLarge] for a bad argument.
func NewCounter(n *node.Node, name string, lifetime time.Duration, o *Options) (*Counter, error) {
	v, err := open(n, state.Counter, name, lifetime, o)
	if err != nil {
		return nil, err
	}
	return &Counter{v}, nil
}

// Add adds delta to a key of 1 to 1024 bytes. A negative delta expires like any other amount.
//
// Add returns [ErrFull], [node.ErrClosed], or [node.ErrInvalid] or [node.ErrTooLarge] for a bad key
// or a sum that would overflow. After an error, nothing was added.
func (c *Counter) Add(key string, delta int64) error {
	return c.write("add to", key, func(s *state.State, now time.Duration) error { return s.Increment(key, delta, now) })
}

// Value returns the sum of the key's unexpired amounts that have reached this node.
func (c *Counter) Value(key string) int64 { return c.get(key) }

// All yields a snapshot of the sums that are not zero, sorted by key. The loop may use the counter.
func (c *Counter) All() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for _, p := range c.sorted() {
			if !yield(p.Key, p.Value) {
				return
			}
		}
	}
}
