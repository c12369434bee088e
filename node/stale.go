package node

import (
	"context"
	"math"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// anyAge is the argument of Stale that accepts a replica in any state.
const anyAge time.Duration = math.MaxInt64

// Stale returns a view whose Get, List and Jobs may be served by this node's replica. The result
// reflects the shard as it was at most max ago, by this node's clock. Such reads need no owner.
// They need no network either while a recent read has shown that the replica is up to date.
//
// If this node has no replica of the shard, or if max is zero or negative, reads behave as usual.
// Writes and watches are not affected. Views can be combined.
//
// A max of [math.MaxInt64] accepts the replica in any state, however old. Even an empty replica
// answers, so Get then returns [ErrNotFound]. This is meant for salvaging data after a majority of
// the replicas have lost their disks.
func (s *Shard) Stale(max time.Duration) *Shard {
	v := *s
	v.stale = max
	return &v
}

// stale calls read on the local replica and reports whether the result may be used. It may if, at
// some time no more than max before read returned, the replica had applied everything committed by
// then.
func (g *group) stale(ctx context.Context, max time.Duration, read func(*fsm.Machine) bool) bool {
	l := g.here()
	if l == nil {
		return false
	}
	for range 2 {
		// Load the time before the read, because another goroutine may refresh it meanwhile.
		m, at := l.machine.Load(), time.Duration(l.freshAt.Load())
		if m == nil || !read(m) {
			return false
		}
		if max == anyAge || at > 0 && l.now()-at <= max {
			return true
		}
		if !l.refresh(ctx) {
			return false
		}
	}
	return false
}

// refresh waits until the local replica has applied everything that is committed now, and reports
// whether it has.
func (l *local) refresh(ctx context.Context) bool {
	now := int64(l.now())
	if l.g.n.disk.host.Read(ctx, l.g.id, l.g.n.c.ElectionTimeout) != nil {
		return false
	}
	for {
		at := l.freshAt.Load()
		if at >= now || l.freshAt.CompareAndSwap(at, now) {
			return true
		}
	}
}

// staleOf returns the result of read on the local replica. A nil result means that the caller must
// ask the owner, as it always must without a Stale view.
func staleOf[T any](ctx context.Context, s *Shard, g *group, read func(*fsm.Machine) *T) (found *T) {
	if s.stale <= 0 || ctx.Err() != nil || !g.stale(ctx, s.stale, func(m *fsm.Machine) bool {
		found = read(m)
		return found != nil
	}) {
		return nil
	}
	return found
}
