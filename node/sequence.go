package node

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/fsm"
)

// maxOpen is how many operations of a session are under way at most. The state machine refuses more than fsm.MaxResults that are not acknowledged, and
// each may have to be cancelled by another one.
const maxOpen = fsm.MaxResults / 2

// sequence numbers a session's operations and knows below which all are answered.
type sequence struct {
	mu   sync.Mutex // guards the fields below
	low  uint64     // all up to it are answered
	done []bool     // whether those above low are answered, up to the last one
	room change     // low has risen, or the session has ended
	over bool       // the session has ended
}

// end lets nobody wait any more.
func (q *sequence) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.over = true
	q.room.change()
}

// begin takes the next number. While too many are under way it waits: errNoSession says that the session ended meanwhile.
func (q *sequence) begin(ctx context.Context) (seq, low uint64, err error) {
	for {
		q.mu.Lock()
		if len(q.done) < maxOpen {
			break
		}
		if q.over {
			q.mu.Unlock()
			return 0, 0, errNoSession
		}
		room := q.room.next()
		q.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return 0, 0, context.Cause(ctx)
		}
	}
	defer q.mu.Unlock()
	return q.nextLocked(), q.low, nil
}

// beginCancel takes the next number for an operation that cancels another one. If that is under way still it must not wait for it.
func (q *sequence) beginCancel(ctx context.Context, cancelled uint64) (seq, low uint64, err error) {
	q.mu.Lock()
	if cancelled <= q.low || q.done[cancelled-q.low-1] {
		q.mu.Unlock()
		return q.begin(ctx)
	}
	defer q.mu.Unlock()
	return q.nextLocked(), q.low, nil
}

func (q *sequence) nextLocked() uint64 {
	q.done = append(q.done, false)
	return q.low + uint64(len(q.done))
}

// finish notes that seq is answered and will not be sent again. It may be called more than once.
func (q *sequence) finish(seq uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if seq <= q.low {
		return
	}
	q.done[seq-q.low-1] = true
	was := q.low
	for len(q.done) > 0 && q.done[0] {
		q.low, q.done = q.low+1, q.done[1:]
	}
	if q.low > was {
		q.room.change()
	}
}
