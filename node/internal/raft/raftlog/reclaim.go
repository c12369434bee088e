package raftlog

import (
	"context"
	"fmt"
	"maps"
	"math"
)

const (
	quietEntries    = 1000    // a replica that saved fewer between two calls of Reclaim is quiet
	minReclaimBytes = 1 << 20 // bytes
)

// Reclaim frees the space of entries that were removed from the logs of quiet replicas. The
// database does that by itself only where writes continue: a range deletion frees nothing in level
// 0, which is compacted only once enough tables overlap. Call Reclaim about once a minute, from one
// goroutine. It returns when it is done or ctx ends.
func (l *Log) Reclaim(ctx context.Context) error {
	l.mu.Lock()
	all := maps.Clone(l.replicas)
	l.mu.Unlock()
	for id, r := range all {
		if err := l.c.Guard.Do(func() error { return l.reclaim(ctx, prefixOf(id), r) }); err != nil {
			return fmt.Errorf("compact log of shard %d, replica %d: %w", id.ShardID, id.ReplicaID, err)
		}
	}
	return nil
}

func (l *Log) reclaim(ctx context.Context, p prefix, r *replica) error {
	h := r.current.Load()
	if h == nil {
		return nil
	}
	quiet := h.next < r.seen+quietEntries
	r.seen = h.next
	if !quiet {
		return nil
	}
	from, to := p.entry(0), p.entry(h.first)
	if h.first == h.next { // it may have had any index before its removal or a snapshot
		to = p.entry(math.MaxUint64)
	}
	size, err := l.c.DB.EstimateDiskUsage(from, to)
	if err != nil || size < minReclaimBytes {
		return err
	}
	return l.c.DB.Compact(ctx, from, to, false)
}
