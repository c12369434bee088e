package moves

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// minPause is the least time between two writes of a queue.
	minPause = 500 * time.Millisecond
	// calmPeriod is how long a queue must be empty before its pauses start afresh. It exceeds the longest
	// backoff of a failing task.
	calmPeriod = 2 * time.Minute
	// maxQueued bounds the memory of a queue while the system shard has no quorum.
	maxQueued = 100_000
)

// A queue has the entries that wait for their segment.
type queue struct {
	journal journal
	wake    chan struct{}
	stored  syncx.Notifier

	mu      sync.Mutex // guards the fields below
	entries map[slot]Entry
	added   uint64
}

// A slot is the place of an entry in a queue. The number is zero if only the latest entry is kept.
type slot struct {
	subject Subject
	number  uint64
}

func newQueue(j journal) *queue {
	return &queue{journal: j, wake: make(chan struct{}, 1), entries: map[slot]Entry{}}
}

func (q *queue) add(e Entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.journal.onlyLatest {
		q.added++
	}
	if len(q.entries) < maxQueued {
		q.entries[slot{e.Subject, q.added}] = e
	}
	syncx.Wake(q.wake)
}

// latest returns a subject's entry in a queue that keeps only the latest entries, or the zero value.
func (q *queue) latest(s Subject) Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.entries[slot{subject: s}]
}

func (q *queue) snapshot() map[slot]Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	return maps.Clone(q.entries)
}

// remove drops the entries of a snapshot. It makes a new map, because a map never shrinks.
func (q *queue) remove(stored map[slot]Entry) {
	defer q.stored.Notify()
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.entries, func(s slot, e Entry) bool { return stored[s] == e })
	q.entries = maps.Collect(maps.All(q.entries))
}

func (q *queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries) == 0
}

func (q *queue) awaitEmpty(ctx context.Context) {
	for {
		stored := q.stored.Next()
		if q.empty() || syncx.Await(ctx, stored) != nil {
			return
		}
	}
}

// write stores the entries of a queue until ctx ends. The pauses grow while entries keep coming, so that
// tasks that fail for ever cause few writes.
func (r *Recorder) write(ctx context.Context, q *queue) {
	var pause time.Duration
	for idleSince := time.Now(); syncx.Await(ctx, q.wake) == nil; idleSince = time.Now() {
		if time.Since(idleSince) > calmPeriod {
			pause = 0
		}
		entries := q.snapshot()
		for _, segment := range encodeSegments(maps.Values(entries), q.journal.limit) {
			r.writeSegment(ctx, q.journal, segment)
		}
		q.remove(entries)
		pause = syncx.Backoff(pause, minPause, q.journal.maxPause)
		syncx.SleepOrWake(ctx, r.flushing.Done(), pause)
	}
}

// writeSegment tries until the segment is stored or ctx ends.
func (r *Recorder) writeSegment(ctx context.Context, j journal, segment []byte) {
	for id := uuid.NewString(); ctx.Err() == nil; syncx.Sleep(ctx, time.Second) {
		err := r.store.append(ctx, j, id, segment)
		if err == nil {
			return
		}
		r.rt.Log.Debug("cannot store moves", "err", err)
	}
}
