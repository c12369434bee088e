package waiters

import (
	"context"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Await long-polls for the final result of a queued operation, and returns the result as it stands
// when the wait ends. It returns nil if the ownership or ctx ends, or if a later owner queued the
// operation.
func (tab *Table) Await(ctx context.Context, q *wire.Await) *fsmpb.Result {
	session, seq := fsm.Token(q.GetSession()), q.GetSeq()
	woken, leave := tab.waiters.join(waitKey{session, seq})
	defer leave()
	res, ok := tab.machine().Result(session, seq)
	if ok && res.GetStatus() == fsmpb.Result_QUEUED {
		t := time.NewTimer(base.LongPoll)
		defer t.Stop()
		select {
		case <-woken:
		case <-t.C:
		case <-tab.done:
			return nil
		case <-ctx.Done():
			return nil
		}
		res, ok = tab.machine().Result(session, seq)
	}
	if !ok {
		res = &fsmpb.Result{Status: fsmpb.Result_CANCELLED}
		switch s, exists := tab.machine().Session(session); {
		case exists && seq > s.Low, session > tab.machine().LastToken():
			return nil // The operation was never applied here.
		case !exists:
			res.Status = fsmpb.Result_NO_SESSION
		}
	}
	if q.GetTook() && res.GetStatus() == fsmpb.Result_OK {
		tab.ages.acknowledge(waitKey{session, seq}, tab.clock.Now())
	}
	return res
}

// Leader serves the long poll of Observe. It returns the leader once that differs from what the
// caller has seen, or when the poll times out. It returns nil if ctx ends.
func (tab *Table) Leader(ctx context.Context, q *wire.Observe) *wire.Leader {
	t := time.NewTimer(base.LongPoll)
	defer t.Stop()
	for {
		leader, again := tab.pollLeader(ctx, q, t.C)
		if !again {
			return leader
		}
	}
}

// pollLeader reads the leader once and, if the caller has already seen it, waits for a change. The
// boolean result reports that there was a change and the leader must be read again.
func (tab *Table) pollLeader(ctx context.Context, q *wire.Observe, timeout <-chan time.Time) (leader *wire.Leader, again bool) {
	changed, leave := tab.electionWaiters.Join(string(q.GetName()))
	defer leave()
	leader = &wire.Leader{}
	if h, ok := tab.machine().Holder(fsmpb.Lock_ELECTION, q.GetName()); ok {
		leader.Token, leader.Node, leader.Value = uint64(h.Token), h.Node, h.Value
	}
	if !q.GetSeen() || leader.GetToken() != q.GetToken() || xxhash.Sum64(leader.GetValue()) != q.GetValueHash() {
		return leader, false
	}
	select {
	case <-changed:
		return nil, true
	case <-timeout:
	case <-tab.done:
	case <-ctx.Done():
		return nil, false
	}
	return leader, false
}

// waitKey identifies a queued operation.
type waitKey struct {
	session fsm.Token
	seq     uint64
}

// opWaiters tracks the callers that are waiting for the result of a queued operation. A woken
// caller must check the result again.
type opWaiters struct {
	mu sync.Mutex // guards m
	m  map[fsm.Token]syncx.WaitMap[uint64]
}

func (w *opWaiters) init() { w.m = map[fsm.Token]syncx.WaitMap[uint64]{} }

// join returns a channel that is closed when k is next woken, and a function to call when the
// caller stops waiting.
func (w *opWaiters) join(k waitKey) (woken <-chan struct{}, leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	of := w.m[k.session]
	if of == nil {
		of = syncx.WaitMap[uint64]{}
		w.m[k.session] = of
	}
	x := of.Join(k.seq)
	return x.Woken, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.m[k.session].Leave(k.seq, x)
		w.pruneLocked(k.session)
	}
}

// pruneLocked deletes the entry of a session that has no waiters.
func (w *opWaiters) pruneLocked(s fsm.Token) {
	if len(w.m[s]) == 0 {
		delete(w.m, s)
	}
}

func (w *opWaiters) wake(k waitKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.m[k.session].Wake(k.seq)
	w.pruneLocked(k.session)
}

// wakeSession wakes all callers that are waiting for operations of the session.
func (w *opWaiters) wakeSession(s fsm.Token) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.m[s] {
		close(x.Woken)
	}
	delete(w.m, s)
}
