package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// ownership is the ownership of a shard under one token, from the claim that issued the token until
// it ends. It may span several Raft terms.
type ownership struct {
	l       *local
	token   fsm.Token
	term    atomic.Uint64 // term of the latest accepted claim with this token
	length  time.Duration // lease duration
	since   time.Duration // when the ownership began
	lease   owner.Lease
	hold    hold // what callbacks see; ends with the lease, or earlier in a handover
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{}  // closed when the ownership has ended
	wg      sync.WaitGroup // the ownership's goroutines
	queue   opQueue
	renewal renewals
	waits   waits
	members conforming
	planner planner
	calls   callbacks
	told
	leaving atomic.Bool   // set during a handover; no new requests are served
	turn    chan struct{} // semaphore held while an entry is being committed
	lapse   lapse

	mu    sync.Mutex   // serializes ending the ownership
	ended atomic.Int64 // when the ownership ended, as time since boot; 0 until then
}

// told groups the notifications and timers that an owner keeps in addition to its sessions.
type told struct {
	elections named // observers of elections, by name
	notices   notices
	ages      ages
	bounds    bounds
	keeps     keeps
	ttls      ttls
}

func (t *told) init(o *ownership) {
	t.elections.init()
	t.ages.init()
	t.bounds.init(o)
	t.keeps.init(o)
	t.ttls.init(o)
}

func newOwnership(l *local, token fsm.Token, term uint64, length time.Duration) *ownership {
	o := &ownership{l: l, token: token, length: length, since: l.now(), done: make(chan struct{}), turn: make(chan struct{}, 1)}
	o.lapse = lapse{clock: l.g.n.env.Clock, lease: &o.lease, length: length, f: o.lapsed}
	o.term.Store(term)
	o.ctx, o.cancel = context.WithCancel(l.g.n.life.ctx)
	o.hold.init(l.g.n.env.Clock, token, &o.lease)
	o.queue.init()
	o.queue.ephemeral = o.ephemeral
	o.queue.length = func(key []byte) int { return l.machine.Load().ValueLength(key) }
	o.waits.init()
	o.calls.idle, o.calls.all = make(chan struct{}), &l.g.called
	o.told.init(o)
	o.renewal.init(o)
	o.members.o = o
	o.planner.init(o)
	return o
}

// start starts the ownership's background loops, except for the confirmation loop, which is already
// running. It returns false if the node is closing.
func (o *ownership) start() bool {
	for _, f := range []func(context.Context){o.commitLoop, o.renewal.loop, o.keeps.loop, o.ttls.loop, o.trimLoop, o.members.loop, o.planner.loop} {
		if !o.spawn(f) {
			return false
		}
	}
	o.lapse.arm()
	return true
}

// spawn runs f in a goroutine that belongs to the ownership. If the node is closing, it ends the
// ownership and returns false.
func (o *ownership) spawn(f func(context.Context)) bool {
	o.wg.Add(1)
	if !o.l.g.n.life.tasks.spawn(func() { // Stops when the ownership ends.
		defer o.wg.Done()
		f(o.ctx)
	}) {
		o.wg.Done()
		o.end(ErrClosed)
		return false
	}
	return true
}

// good reports whether the lease is valid according to the strict clock.
func (o *ownership) good() bool { return o.lease.Good(o.l.now()) }

// end ends the ownership permanently, with the cause that its hold will report. It returns false if
// the ownership had already ended.
func (o *ownership) end(cause error) bool {
	o.lease.End()
	o.hold.end(cause)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ended.Load() != 0 {
		return false
	}
	now := o.l.now()
	o.ended.Store(int64(max(now, 1)))
	o.l.unable.lasted(now - o.since)
	o.lapse.stop()
	o.cancel()
	for _, q := range o.queue.close() {
		q.done <- opOutcome{err: errNotOwner}
	}
	close(o.done)
	o.l.leaderChanged()
	o.l.g.n.owning.changed()
	return true
}

// over returns the time since the ownership ended, or 0 if it has not ended.
func (o *ownership) over() time.Duration {
	if at := o.ended.Load(); at != 0 {
		return max(o.l.now()-time.Duration(at), 1)
	}
	return 0
}

// extend extends the lease after a confirmation that began at t0.
func (o *ownership) extend(t0 time.Duration) bool {
	return o.lease.Extend(o.l.now(), owner.LeaseUntil(t0, o.length))
}

// keep carries the token into a new term, after a claim that was proposed at the given time has
// been accepted.
func (o *ownership) keep(term uint64, proposed time.Duration) bool {
	if !o.extend(proposed) {
		o.end(ErrLost)
		return false
	}
	o.term.Store(term)
	return true
}

// lapsed ends the ownership when its lease expires. It is called by the clock, so it must not wait
// for a blocked logger.
func (o *ownership) lapsed() {
	if !o.end(ErrLost) {
		return // The shard was handed over just now.
	}
	n := o.l.g.n
	n.stats.lapsed.Add(1)
	n.owning.unsteady.lapsed(o.l.now())
	n.logAside(func() {
		n.log.Warn("ownership lapsed", "shard", o.l.g.id, "token", uint64(o.token), "term", o.term.Load())
	})
}

// confirmLoop confirms the lease. It starts one confirmation at once, because the claim may have
// used up most of the lease. It then starts another every third of the lease, whether or not one is
// pending. All shards of a node confirm at the same moments, so that their messages are batched.
func (o *ownership) confirmLoop(ctx context.Context) {
	t := env.NewBeat(o.l.g.n.env.Clock, o.length/3)
	defer t.Stop()
	var pending sync.WaitGroup
	defer pending.Wait()
	for {
		pending.Go(func() { // Stops when the read completes or times out, or when ctx ends.
			term := o.term.Load()
			t0, ok := o.l.confirm(ctx, term)
			// Retry a quick failure. Early on, the group's size may become known during the
			// confirmation, which changes the view.
			if !ok && o.l.now()-t0 < o.length/10 {
				t0, ok = o.l.confirm(ctx, term)
			}
			if ok && owner.Extends(o.term.Load(), term) {
				o.extend(t0)
			}
		})
		select {
		case <-t.C:
			t.Ticked()
		case <-ctx.Done():
			return
		}
	}
}

// observe dispatches the events of an applied entry to waiters and timers. It is called from an
// apply worker.
func (o *ownership) observe(m *fsm.Machine, events []fsm.Event) {
	select {
	case <-o.done: // An ended ownership runs no timers and answers no requests.
		return
	default:
	}
	var at time.Duration
	// One clock reading serves all events, because the entry has already been applied.
	now := func() time.Duration {
		if at == 0 {
			at = o.l.now()
		}
		return at
	}
	for _, e := range events {
		if e.Of == fsmpb.Lock_ELECTION {
			o.elections.wake(string(e.Name))
		}
		switch e.Kind {
		case fsm.Granted:
			o.ages.note(waitKey{e.Session, e.Seq}, true, now())
			o.waits.wake(waitKey{e.Session, e.Seq})
		case fsm.Freed:
			o.ages.forget(waitKey{e.Session, e.Seq})
			o.waits.wake(waitKey{e.Session, e.Seq})
			if e.Reason == fsm.Forced {
				o.tell(m, e, true)
			}
			o.bounds.observe(e, now)
		case fsm.RevokeRequested:
			o.tell(m, e, false)
		case fsm.HoldStarted, fsm.Closed, fsm.Reopened:
			o.bounds.observe(e, now)
		case fsm.JobCompleted:
			o.keeps.completed(m, e.Name)
		case fsm.Answered:
			o.ages.forget(waitKey{e.Session, e.Seq})
			o.waits.wake(waitKey{e.Session, e.Seq})
		case fsm.ValueChanged:
			o.waits.wake(waitKey{e.Session, e.Seq})
		case fsm.Changed:
			o.ttls.changed(e, now)
		case fsm.SessionOpened:
			o.renewal.opened(m, e.Session)
		case fsm.SessionEnded:
			o.renewal.forget(e.Session)
			o.ages.forgetSession(e.Session)
			o.waits.wakeSession(e.Session)
		}
	}
}

// tell notifies a holder that its grant was released by force or, if ended is false, that it is
// asked to release the grant.
func (o *ownership) tell(m *fsm.Machine, e fsm.Event, ended bool) {
	if s, ok := m.Session(e.Session); ok {
		o.notices.add(notice{node: s.Node, token: e.Token, ended: ended})
	}
}
