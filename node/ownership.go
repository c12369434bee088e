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

// ownership is one token of a shard's ownership, from the claim that minted it until it ends. It may span terms.
type ownership struct {
	l       *local
	token   fsm.Token
	term    atomic.Uint64 // of the accepted claim, or of the last one that kept the token
	length  time.Duration // of the lease
	since   time.Duration // when it began
	lease   owner.Lease
	hold    hold // what callbacks see; ends with the lease, or before when the shard is handed over
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{}  // closed when the ownership ended
	wg      sync.WaitGroup // its goroutines
	queue   opQueue
	renewal renewals
	waits   waits
	members conforming
	planner planner
	calls   callbacks
	told
	leaving atomic.Bool   // being handed over: nothing new is served
	turn    chan struct{} // holds an element while an entry is being committed
	lapse   lapse

	mu    sync.Mutex   // held by end
	ended atomic.Int64 // since boot; when it ended, 0: it goes on
}

// told is what an owner knows and tells beside its sessions.
type told struct {
	elections named // those who observe one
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

// start begins the ownership's work, but for its confirmations, which have begun. It says whether it did: not when the node is closing.
func (o *ownership) start() bool {
	for _, f := range []func(context.Context){o.commitLoop, o.renewal.loop, o.keeps.loop, o.ttls.loop, o.trimLoop, o.members.loop, o.planner.loop} {
		if !o.spawn(f) {
			return false
		}
	}
	o.lapse.arm()
	return true
}

// spawn runs f in a goroutine of the ownership. It says whether it does: not when the node is closing, and then the ownership has ended.
func (o *ownership) spawn(f func(context.Context)) bool {
	o.wg.Add(1)
	if !o.l.g.n.life.tasks.spawn(func() { // stops when the ownership ends
		defer o.wg.Done()
		f(o.ctx)
	}) {
		o.wg.Done()
		o.end(ErrClosed)
		return false
	}
	return true
}

// good says by the strict clock whether the lease is trusted.
func (o *ownership) good() bool { return o.lease.Good(o.l.now()) }

// end ends the ownership for ever, for the cause that its hold reports. It says whether it had not ended before.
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

// over is for how long the ownership has been over; 0: it goes on.
func (o *ownership) over() time.Duration {
	if at := o.ended.Load(); at != 0 {
		return max(o.l.now()-time.Duration(at), 1)
	}
	return 0
}

// extend moves the deadline after a confirmation that began at t0.
func (o *ownership) extend(t0 time.Duration) bool {
	return o.lease.Extend(o.l.now(), owner.LeaseUntil(t0, o.length))
}

// keep carries the token into a new term, after a claim for it was proposed at the given time and accepted.
func (o *ownership) keep(term uint64, proposed time.Duration) bool {
	if !o.extend(proposed) {
		o.end(ErrLost)
		return false
	}
	o.term.Store(term)
	return true
}

// lapsed is called by the clock, which a logger that blocks must not hold up.
func (o *ownership) lapsed() {
	if !o.end(ErrLost) {
		return // it was handed over at this moment
	}
	n := o.l.g.n
	n.stats.lapsed.Add(1)
	n.owning.unsteady.lapsed(o.l.now())
	n.logAside(func() {
		n.log.Warn("ownership lapsed", "shard", o.l.g.id, "token", uint64(o.token), "term", o.term.Load())
	})
}

// confirmLoop starts a confirmation at once, since the claim may have taken most of the lease, and then every third of the lease, whether or not one is pending. Those of all
// the node's shards start together, so that their messages share batches.
func (o *ownership) confirmLoop(ctx context.Context) {
	t := env.NewBeat(o.l.g.n.env.Clock, o.length/3)
	defer t.Stop()
	var pending sync.WaitGroup
	defer pending.Wait()
	for {
		pending.Go(func() { // stops when the read completes or times out, or ctx ends
			term := o.term.Load()
			t0, ok := o.l.confirm(ctx, term)
			if !ok && o.l.now()-t0 < o.length/10 { // at first the group's size becomes known meanwhile, which changes its view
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

// observe tells those who wait for what happened. It is called from an apply worker.
func (o *ownership) observe(m *fsm.Machine, events []fsm.Event) {
	select {
	case <-o.done: // nobody times or answers anything here any more
		return
	default:
	}
	var at time.Duration
	now := func() time.Duration { // one reading will do for all that the entry changed: it has been applied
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

// tell gives a holder notice that its grant has ended against its will, or that it is asked to give it up.
func (o *ownership) tell(m *fsm.Machine, e fsm.Event, ended bool) {
	if s, ok := m.Session(e.Session); ok {
		o.notices.add(notice{node: s.Node, token: e.Token, ended: ended})
	}
}
