package ratelimit

import (
	"sync"

	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// localBuckets is a table that only this node's callers use. The clock is read under the lock, so
// no bucket sees time go backwards.
type localBuckets struct {
	mu    sync.Mutex // guards table
	table gcra.Table
}

func (l *localBuckets) take(q request, clock env.Clock) decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	return q.apply(&l.table, gcra.Bucket{}, clock.Now())
}

// refuses reports whether the bucket with the given ID would refuse q. It takes no tokens.
func (l *localBuckets) refuses(id gcra.ID, q request, clock env.Clock) (decision, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, found := l.table.Get(id)
	if !found {
		return decision{}, false
	}
	now := clock.Now()
	_, ok := b.Take(q.rate, q.tokens, now, q.ahead)
	return decision{wire.TakeResult_REFUSED, b, now}, !ok
}

// remember keeps the bucket of a decision, if there is room.
func (l *localBuckets) remember(id gcra.ID, d decision) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table.Put(id, d.bucket, d.at)
}

// sweep removes the full buckets, and returns the number that remain.
func (l *localBuckets) sweep(clock env.Clock) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table.Sweep(clock.Now())
	return l.table.Len()
}
