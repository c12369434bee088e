package admission

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	// The function of an update may hold up the key's other updates for twice the time of the last
	// function that returned a value, within these bounds.
	minPatience, maxPatience = 50 * time.Millisecond, 250 * time.Millisecond
	// The node nearest to the shard's owner would win every race. It therefore pauses after a short
	// streak if another node writes too, and otherwise after a long streak, to let such a node in.
	// The price is that slow functions on two other nodes can make this node's quick updates fail.
	shortStreak, longStreak = 4, 32
	// pauseWrites is the length of that pause in writes. It covers another node's lost write, its read
	// and the journey of its next write.
	pauseWrites = 5
	// Each turn without a write adds room for roomStep updates, up to maxRoom.
	roomStep = 3
	maxRoom  = 1 << 16
)

// Updates lets the updates of a contended record take turns, because only one of them can win each
// race. A record is contended from a conflict until none of its updates is left.
type Updates struct{ queue *Queue }

// contention is the state of a contended record.
type contention struct {
	room     int           // for updates at once, while they write nothing
	revision uint64        // of this node's last write
	writes   int           // left until the next pause
	fastest  time.Duration // of this node's writes since the last pause
	computed atomic.Int64  // the nanoseconds of the last function that returned a value
}

// NewUpdates returns the admission for the updates of one node.
func NewUpdates(refusals *base.Refusals) Updates {
	return Updates{New(Policy{what: "updates of the key"}, refusals)}
}

// An Update is one call that reads, computes and writes until it wins. It must be ended.
type Update struct {
	queue    *Queue
	record   LaneID
	repeated bool
	ticket   *Ticket
}

// Begin returns an update of a record.
func (u Updates) Begin(shard int, key string) *Update {
	return &Update{queue: u.queue, record: LaneID{shard, key}}
}

// AwaitTurn precedes each attempt. Its errors are those of Queue.Enter.
func (u *Update) AwaitTurn(ctx context.Context) (err error) {
	if u.needsTurn() {
		u.End()
		u.ticket, err = u.queue.Enter(ctx, Call{Lane: u.record, Cost: 1})
	}
	u.repeated = true
	return err
}

func (u *Update) needsTurn() bool {
	u.queue.mu.Lock()
	defer u.queue.mu.Unlock()
	if !u.repeated {
		return u.queue.lanes[u.record] != nil
	}
	if u.ticket == nil || u.ticket.line == nil {
		return true
	}
	u.ticket.lane.contention.room = 0
	return u.ticket.lane.running.cost > 1 // An update that has lost to another node keeps its turn.
}

// Compute runs the user's function. If that blocks or fails, the turn passes on.
func (u *Update) Compute(fn func([]byte) ([]byte, error), old []byte) ([]byte, error) {
	if u.ticket == nil {
		return fn(old)
	}
	c := &u.ticket.lane.contention
	timer := time.AfterFunc(min(max(2*time.Duration(c.computed.Load()), minPatience), maxPatience), u.ticket.passUnused)
	defer timer.Stop()
	began := time.Now()
	value, err := fn(old)
	if err != nil {
		u.ticket.passUnused()
		return nil, err
	}
	c.computed.Store(int64(time.Since(began)))
	return value, nil
}

// passUnused ends a turn without a write. Updates that write nothing cannot conflict, so each of them
// lets more updates run at once.
func (t *Ticket) passUnused() {
	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	if t.line != nil {
		t.lane.contention.room = min(t.lane.contention.room+roomStep, maxRoom)
		t.leaveLocked(true)
	}
}

// Wrote records that the update has replaced one revision by another, and how long the write took.
func (u *Update) Wrote(old, revision uint64, took time.Duration) {
	t := u.ticket
	if t == nil {
		return
	}
	u.ticket = nil
	u.queue.mu.Lock()
	defer u.queue.mu.Unlock()
	l := u.queue.lanes[u.record]
	if l == nil {
		return
	}
	if pause := l.contention.wrote(old, revision, took); pause > 0 && l.hasWaiters() {
		time.AfterFunc(pause, func() { t.Leave(true) })
		return
	}
	t.leaveLocked(true)
}

// End passes the turn on, if the update still has it.
func (u *Update) End() { u.ticket.Leave(false) }

// wrote returns the pause before this node's next update.
func (c *contention) wrote(old, revision uint64, took time.Duration) (pause time.Duration) {
	if c.revision == 0 {
		c.writes = longStreak
	} else if old != c.revision {
		c.writes = min(c.writes, shortStreak)
	}
	c.room = 0
	c.revision = revision
	c.fastest = min(cmp.Or(c.fastest, took), took)
	c.writes--
	if c.writes == 0 {
		pause = pauseWrites * c.fastest
		c.writes = longStreak
		c.fastest = 0
	}
	return pause
}
