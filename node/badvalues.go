package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base"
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

// refusal returns the error with which a Live value on this node refuses a revision of a record, or nil. It
// waits until those values have seen the revision, or ctx ends.
func (n *Node) refusal(ctx context.Context, shard int, key string, revision Revision) error {
	for follower := range n.badValues.followers.Range {
		if p := follower.(*liveProgress); p.key == key && p.shard.ID() == shard {
			p.await(ctx, revision)
		}
	}
	for _, v := range n.BadValues() {
		if v.Shard == shard && v.Key == key && v.Revision == revision {
			return v.Err
		}
	}
	return nil
}

// A liveProgress says how far a Live value has followed its record.
type liveProgress struct {
	shard *Shard
	key   string
	seen  atomic.Uint64 // the revision of the last event that has been applied
}

func (p *liveProgress) await(ctx context.Context, revision Revision) {
	for Revision(p.seen.Load()) < revision && syncx.Sleep(ctx, base.FirstPause) {
	}
}

// badValues has one entry for each Live value that refuses its current record.
type badValues struct {
	changed      syncx.Notifier
	followers    sync.Map // has the *liveProgress of each Live value that gets updates
	checkedTypes sync.Map // has each reflect.Type that a Typed has written as JSON

	mu  sync.Mutex // guards set
	set map[*BadValue]struct{}
}

// exist reports whether a Live value refuses its record. Unlike BadValues, it takes constant time.
func (b *badValues) exist() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.set) > 0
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
