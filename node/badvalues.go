package node

import (
	"cmp"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A BadValue is a record that a [Live] value does not use, because the record cannot be decoded or
// fails validation.
type BadValue struct {
	Shard    int
	Key      string
	Revision Revision // of the bad record
	Err      error    // matches [ErrBadValue]
}

// BadValues returns the records that this node's [Live] values currently refuse, sorted by shard and
// key. Each key appears once. BadValues does not contact other nodes and never blocks.
func (n *Node) BadValues() []BadValue {
	n.badValues.mu.Lock()
	defer n.badValues.mu.Unlock()
	var all []BadValue
	for v := range n.badValues.set {
		all = append(all, *v)
	}
	order := func(a, b BadValue) int { return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Key, b.Key)) }
	slices.SortFunc(all, order)
	return slices.CompactFunc(all, func(a, b BadValue) bool { return order(a, b) == 0 })
}

// badValues has one entry for each Live value that refuses its current record.
type badValues struct {
	changed      syncx.Notifier
	checkedTypes sync.Map // has each reflect.Type that a Typed has written as JSON

	mu  sync.Mutex // guards set
	set map[*BadValue]struct{}
}

// replace exchanges the entry of one Live value. Nil stands for no entry.
func (b *badValues) replace(old, next *BadValue) {
	if old == next {
		return
	}
	defer b.changed.Notify()
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.set, old)
	if b.set == nil {
		b.set = map[*BadValue]struct{}{}
	}
	if next != nil {
		b.set[next] = struct{}{}
	}
}
