package session

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// maxOpsInFlight is the largest number of operations that a session has in flight. The state
// machine refuses more than fsm.MaxResults unacknowledged operations, and each operation may need a
// second one to cancel it.
const maxOpsInFlight = fsm.MaxResults / 2

// sequence numbers a session's operations and tracks the low-water mark, up to which all of them
// are answered.
type sequence struct {
	mu       sync.Mutex     // guards the fields below
	low      uint64         // all operations up to this number are answered
	done     []bool         // whether each later operation is answered
	advanced syncx.Notifier // fires when the low-water mark rises or the session ends
	ended    bool           // whether the session has ended
}

// end marks the session as ended and wakes all waiters.
func (q *sequence) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = true
	q.advanced.Notify()
}

// begin returns the next sequence number and the low-water mark. It waits while too many operations
// are in flight, and fails if the session or ctx ends meanwhile.
func (q *sequence) begin(ctx context.Context) (seq, low uint64, err error) {
	for {
		q.mu.Lock()
		if len(q.done) < maxOpsInFlight {
			break
		}
		if q.ended {
			q.mu.Unlock()
			return 0, 0, base.ErrNoSession
		}
		room := q.advanced.Next()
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

// beginCancel returns the next sequence number for an operation that cancels another. It does not
// wait if the canceled operation is still in flight, because it would be waiting for that very
// operation.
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

// finish records that seq is answered and will not be sent again. It is idempotent.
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
		q.advanced.Notify()
	}
}
