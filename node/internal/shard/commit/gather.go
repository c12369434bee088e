package commit

import (
	"context"
	"time"
)

// With at least this many callers on a shard, group commit may wait longer, up to the time below.
// It does so while entries of other shards are in flight or while callers keep arriving.
const (
	busyCallerThreshold = 8
	maxBusyBatchDelay   = 10 * time.Millisecond
)

// GatherTime returns how long group commit may wait for the callers that were just answered. The
// usual limit is a quarter of the last commit's duration, because the node may be idle meanwhile.
//
// If the node is busy with other shards and there are many callers, the limit is the whole
// duration. Callers on other nodes then return in time too, and there are fewer entries, each of
// which has a high fixed cost.
func (q *Queue) GatherTime(answered int, busy bool) time.Duration {
	if busy && answered >= busyCallerThreshold {
		return min(q.Took, maxBusyBatchDelay)
	}
	return min(q.Took/4, maxBatchDelay)
}

// Estimate predicts the size of the next entry: callers just answered, who often write again, plus
// those already queued.
type Estimate struct {
	Answered int // callers answered by the last entry
	Queued   int // callers that were already queued then
}

// Gather waits up to d for the callers that were just answered to submit their next operations.
// Otherwise the first of them would get an entry of its own and the rest would wait for that entry,
// so each caller would be in only every second entry.
//
// Hundreds of callers need longer than d just to be scheduled. If few other callers are delayed,
// the wait is therefore repeated as long as at least 1/32 of the answered callers arrived during
// the last one, up to 10 ms in total.
func (q *Queue) Gather(ctx context.Context, t Estimate, d time.Duration) {
	wanted := min(t.Queued+t.Answered, MaxOps)
	extend := t.Answered >= busyCallerThreshold && t.Queued <= t.Answered/4
	for before, began := q.Callers(), time.Now(); before < wanted && d > 0; {
		q.awaitCallers(ctx, wanted, d)
		after := q.Callers()
		if !extend || 32*(after-before) < t.Answered {
			return
		}
		before, d = after, min(d, maxBusyBatchDelay-time.Since(began))
	}
}

// awaitCallers waits up to d until the wanted number of callers is queued.
func (q *Queue) awaitCallers(ctx context.Context, wanted int, d time.Duration) {
	q.mu.Lock()
	if q.callersLocked() >= wanted {
		q.mu.Unlock()
		return
	}
	q.wantedCallers = wanted
	q.mu.Unlock()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-q.batchFull:
		return
	case <-t.C:
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.wantedCallers == 0 {
		<-q.batchFull // The callers arrived just now; drain the signal.
	}
	q.wantedCallers = 0
}
