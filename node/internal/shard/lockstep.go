package shard

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// maxStragglerWait is how long a shard without an owner waits for the callbacks of other shards.
const maxStragglerWait = 5 * time.Millisecond

// lockstep lets concurrent handovers take each step together. Otherwise the first shard would start
// a sync on every voter, and the others would wait for the next sync. The zero value is ready to use.
type lockstep struct {
	ended    barrier // the leases have ended
	released barrier // the successors have the last entries
	notices  releaseNoticeBatches
}

// A barrier lets handovers wait for each other, for a limited time.
type barrier struct {
	mu       sync.Mutex // guards the fields below
	expected map[*Ownership]bool
	open     chan struct{} // closed when expected becomes empty
}

// expect makes the other handovers wait for o.
func (b *barrier) expect(o *Ownership) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.expected) == 0 {
		b.expected, b.open = map[*Ownership]bool{}, make(chan struct{})
	}
	b.expected[o] = true
}

// leave undoes expect. It returns the channel on which o may wait, or nil if o was not expected.
func (b *barrier) leave(o *Ownership) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.expected[o] {
		return nil
	}
	delete(b.expected, o)
	if len(b.expected) == 0 {
		close(b.open)
	}
	return b.open
}

// arrive waits for the other handovers for up to limit, if o was expected.
func (b *barrier) arrive(ctx context.Context, o *Ownership, limit time.Duration) {
	if open := b.leave(o); open != nil {
		syncx.SleepOrWake(ctx, open, limit)
	}
}
