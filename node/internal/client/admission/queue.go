package admission

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
)

const (
	// refusalPause delays a refusal, so that a caller that retries at once does not spin.
	refusalPause = 20 * time.Millisecond
	// A pause costs more than the rest of a refusal. Beyond manyPauses at once, only one refusal in
	// sampledPauses pauses, but for longer.
	manyPauses, sampledPauses = 64, 8
	// overdueCredit is the room that each overdue call adds while most calls succeed. Handlers that
	// merely take long thus soon run in any number.
	overdueCredit = 8
	// stuckAfter is the time without a success after which the calls to an entity can become overdue.
	stuckAfter = time.Second
	// dispatchInterval is how often a lane looks for overdue calls, or for the end of its overload.
	dispatchInterval = 10 * time.Millisecond
	// floodWaiters is the number of waiting calls from which they may be what keeps the processors busy.
	floodWaiters = 512
	// newcomerCost is the most processor time that a newcomer is assumed to take. An ordinary rate of
	// calls in a process that is busy for other reasons thus counts for little.
	newcomerCost = 80 * time.Microsecond
)

// A Queue admits one kind of call. It is safe for concurrent use.
type Queue struct {
	policy     Policy
	refusals   *base.Refusals
	errRefused error
	pausing    atomic.Int32

	mu        sync.Mutex // guards the fields below, the lanes and the tickets
	lanes     map[LaneID]*lane
	spare     *lane // saves an allocation for each call of a calm node
	running   int   // the cost of the running calls that count
	waiting   int   // the number of waiting calls
	window    window
	scheduler schedulerProbe
}

// New returns an empty queue, which reports to refusals.
func New(p Policy, refusals *base.Refusals) *Queue {
	return &Queue{
		policy: p, refusals: refusals, lanes: map[LaneID]*lane{}, window: window{limit: p.calmLimit},
		errRefused: &refusal{what: p.what},
	}
}

// Enter waits until the call may run. The caller must then call Leave on the ticket. An error matches
// ErrNoQuorum. It also matches ErrOverloaded if overload is the reason, and the cause of ctx if that
// has ended.
func (q *Queue) Enter(ctx context.Context, c Call) (*Ticket, error) {
	if callctx.IsBackground(ctx) {
		return nil, nil
	}
	limit := timeLimitOf(ctx)
	if c.MaxWait > 0 {
		limit.timeout = min(limit.timeout, c.MaxWait)
	}
	t, turn := q.enqueue(c, limit)
	if t == nil {
		return nil, q.refuse(limit.timeout)
	}
	if turn == nil {
		return t, nil
	}
	if cause := await(ctx, turn, c.MaxWait); cause != nil {
		return nil, q.abandon(t, cause)
	}
	if t.began.IsZero() { // The call was evicted.
		return nil, q.errRefused
	}
	return t, nil
}

// enqueue returns nil if the call is refused. If the call must wait, the channel is closed at its turn.
func (q *Queue) enqueue(c Call, limit timeLimit) (*Ticket, <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l, now := q.laneLocked(c.Lane), limit.arrived
	l.vote(c.KeyHash)
	q.window.wasEmpty = q.window.wasEmpty || q.running+l.overdue.cost == 0
	if c.Continues || !l.hasWaiters() && q.hasRoomLocked(l, c.Cost, now) {
		t := q.newTicket(l, c.Cost, limit)
		t.continues = c.Continues
		q.startLocked(t, now)
		return t, nil
	}
	q.window.round.limited = true
	if q.scheduler.busy(now) && q.waiting >= floodWaiters {
		l.flooded(now, newcomerCost*time.Duration(len(q.lanes)))
	}
	if limit.timeout > 0 && l.refuses(now, c.KeyHash, limit.timeout) {
		q.window.round.refused = true
		return nil, nil
	}
	t, turn := q.newTicket(l, c.Cost, limit), make(chan struct{})
	t.ordered, t.wake = c.Ordered, func() { close(turn) }
	t.moveTo(&l.waiting)
	q.dispatchLocked(l, now)
	return t, turn
}

// await returns the cause of ctx, or nil if the turn comes first.
func await(ctx context.Context, turn <-chan struct{}, maxWait time.Duration) error {
	if maxWait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxWait)
		defer cancel()
	}
	ends := callctx.EndsOf(ctx)
	defer ends.Stop()
	select {
	case <-turn:
		if ctx.Err() == nil {
			return nil
		}
	case <-ends.Parent:
		return context.Cause(callctx.ParentOf(ctx))
	case <-ends.Node:
	case <-ends.Hold:
	case <-ends.Timeout:
	}
	<-ctx.Done() // The context learns of its end a moment after those channels.
	return context.Cause(ctx)
}

func (q *Queue) refuse(timeout time.Duration) error {
	q.refusals.Add()
	pause := refusalPause
	if q.pausing.Load() >= manyPauses {
		if rand.N(sampledPauses) > 0 {
			return q.errRefused
		}
		pause *= sampledPauses / 2
	}
	q.pausing.Add(1)
	defer q.pausing.Add(-1)
	time.Sleep(min(pause, max(timeout/2, time.Millisecond)))
	return q.errRefused
}

// abandon removes a call whose context has ended during its wait, and returns the call's error.
func (q *Queue) abandon(t *Ticket, cause error) error {
	q.mu.Lock()
	now := time.Now()
	overloaded := t.line != nil && t.timeLeft(now) <= 0 && t.lane.expire(t, now)
	t.leaveLocked(false)
	q.mu.Unlock()
	if !overloaded {
		return fmt.Errorf("%w: %w", base.ErrNoQuorum, cause)
	}
	q.refusals.Add()
	return &refusal{what: q.policy.what, cause: cause}
}

func (q *Queue) laneLocked(id LaneID) *lane {
	l := q.lanes[id]
	if l != nil {
		return l
	}
	l, q.spare = q.spare, nil
	if l == nil {
		l = new(lane)
	}
	*l = lane{id: id}
	q.lanes[id] = l
	return l
}

func (q *Queue) newTicket(l *lane, cost int, limit timeLimit) *Ticket {
	return &Ticket{queue: q, lane: l, cost: cost, timeLimit: limit, found: l.progress}
}

func (q *Queue) hasRoomLocked(l *lane, cost int, now time.Time) bool {
	if q.policy.patience > 0 {
		q.markOverdueLocked(l, now)
	}
	if q.policy.serial {
		return l.running.cost == 0 || l.running.cost+cost <= q.window.limit
	}
	excess := l.running.cost + cost - q.window.limit/len(q.lanes)
	switch {
	case l.running.cost == 0, excess <= l.contention.room, q.running+cost <= q.window.limit:
		return true
	case q.policy.patience == 0, l.overloaded.recent(now), l.failures >= manyFailures:
		return false
	case q.scheduler.busy(now):
		return q.waiting < floodWaiters && excess <= l.overdue.cost
	case !l.succeeded: // Nothing says yet that the handler is fast.
		return true
	}
	return excess <= overdueCredit*l.overdue.cost
}

func (q *Queue) markOverdueLocked(l *lane, now time.Time) {
	if q.policy.serial && now.Sub(l.movedAt) < stuckAfter { // The calls merely wait for each other.
		return
	}
	for t := l.running.first(); t != nil && now.Sub(t.began) >= q.patience(l, now); t = l.running.first() {
		t.moveTo(&l.overdue)
	}
}

// patience is longer in an overload, which slows down even a fast handler.
func (q *Queue) patience(l *lane, now time.Time) time.Duration {
	if l.overloaded.recent(now) {
		return 4 * q.policy.patience
	}
	return q.policy.patience
}

func (q *Queue) startLocked(t *Ticket, now time.Time) {
	t.began = now
	t.moveTo(&t.lane.running)
	q.window.round.peak = max(q.window.round.peak, q.running)
}

// dispatchLocked starts the lane's calls for which there is room. If calls still wait afterwards,
// the lane has a running call, whose end leads here again.
func (q *Queue) dispatchLocked(l *lane, now time.Time) {
	for t := l.next(now); t != nil; t = l.next(now) {
		if !q.hasRoomLocked(l, t.cost, now) {
			q.window.round.limited = true
			if q.policy.patience > 0 {
				q.dispatchLaterLocked(l)
			}
			return
		}
		l.served += int64(t.cost)
		q.startLocked(t, now)
		t.wake()
	}
	if l.lingers(now) {
		q.dispatchLaterLocked(l)
		return
	}
	l.overloaded = miss{}
	if l.running.cost+l.overdue.cost == 0 {
		delete(q.lanes, l.id)
		if l.timer == nil {
			q.spare = l
		}
	}
}

// dispatchLaterLocked looks at the lane again soon, for the changes that come with time alone.
func (q *Queue) dispatchLaterLocked(l *lane) {
	if l.timer != nil {
		return
	}
	l.timer = time.AfterFunc(dispatchInterval, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		l.timer = nil
		if q.lanes[l.id] == l {
			q.dispatchLocked(l, time.Now())
		}
	})
}
