package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// request says what to acquire, and how.
type request struct {
	what   string        // of errors: "lock"
	name   string        // the first, if there are several
	op     *fsmpb.Lock   // without that name: acquire puts it in
	ttl    time.Duration // > 0: a session of its own
	wait   time.Duration // > 0: so long at most in the queue
	bounds bool          // the call is bounded by RequestTimeout if ctx has no deadline: it does not wait for a holder
}

// check refuses what is out of bounds before anything is asked.
func (r *request) check(s *Shard) error {
	if err := checkName(r.what, r.name); err != nil {
		return err
	}
	switch maxHold, grace := time.Duration(r.op.GetMaxHold()), time.Duration(r.op.GetGrace()); {
	case len(r.op.GetValue()) > fsm.MaxLockValue:
		return fmt.Errorf("%s %q: %w: the value has %d bytes, at most %d are allowed", r.what, r.name, ErrTooLarge, len(r.op.GetValue()), fsm.MaxLockValue)
	case r.wait < 0:
		return fmt.Errorf("%s %q: %w: Wait = %v: give 0 or more", r.what, r.name, ErrInvalid, r.wait)
	case maxHold < 0 || maxHold > fsm.MaxHold:
		return fmt.Errorf("%s %q: %w: MaxHold = %v: give 0 to %v", r.what, r.name, ErrInvalid, maxHold, fsm.MaxHold)
	case grace < 0 || grace > fsm.MaxGrace:
		return fmt.Errorf("%s %q: %w: Grace = %v: give 0 to %v", r.what, r.name, ErrInvalid, grace, fsm.MaxGrace)
	case r.ttl != 0 && s.in != nil:
		return fmt.Errorf("%s %q: %w: TTL = %v in the view of a session, which has its own", r.what, r.name, ErrInvalid, r.ttl)
	case r.ttl != 0:
		if err := s.n.checkTTL(r.ttl); err != nil {
			return fmt.Errorf("%s %q: %w", r.what, r.name, err)
		}
	}
	return nil
}

// checkName refuses a name that is empty or too long.
func checkName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s: %w: the name is empty: give 1 to %d bytes", what, ErrInvalid, fsm.MaxName)
	case len(name) > fsm.MaxName:
		return fmt.Errorf("%s: %w: the name has %d bytes, at most %d are allowed", what, ErrTooLarge, len(name), fsm.MaxName)
	}
	return nil
}

// acquire gets a grant. A result that is neither OK nor an error of any request is returned as it is, without a grant.
func (s *Shard) acquire(ctx context.Context, r *request) (*grant, *fsmpb.Result, error) {
	if err := r.check(s); err != nil {
		return nil, nil, err
	}
	r.op.Name = []byte(r.name)
	ctx, end, err := s.n.begin(ctx, r.bounds)
	if err != nil {
		return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, err)
	}
	defer end()
	g, err := s.group(ctx)
	if err != nil {
		return nil, nil, err
	}
	for limit := s.n.attemptTime(); ; {
		x, err := s.grantSession(ctx, g, r.ttl)
		if err == nil && s.n.life.retired.Load() { // nobody would give back what is granted now
			err = ErrClosed
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, err)
		}
		a := &acquisition{x: x, r: r, guards: s.guards, own: r.ttl > 0, limit: limit}
		gr, res, err := a.run(ctx, &fsmpb.Op{Guards: s.guards, Kind: &fsmpb.Op_Lock{Lock: r.op}})
		switch {
		case err == nil:
			return gr, res, nil
		case errors.Is(err, errAgain) && ctx.Err() == nil:
			limit = s.n.longer(limit) // only the first answer to an operation has a long result, and may have come too late
		case errors.Is(err, errAgain):
			return nil, nil, g.gaveUp(ctx, r.what, false)
		case !errors.Is(err, errNoSession):
			return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, err)
		case s.in != nil, s.n.life.ctx.Err() != nil:
			return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, s.n.sessionEnded())
		case !a.awaitUndone(ctx):
			if a.behind != nil { // it waited for another's run of a job, and has none of its own: see queued
				return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, a.waited(context.Cause(ctx)))
			}
			return nil, nil, g.gaveUp(ctx, r.what, a.undone != nil)
		}
		// Nothing was done, or it is undone: again, with a new session, or to hear what the job came to.
	}
}

// grantSession is the session that a grant will hang on: one of its own if it has a TTL.
func (s *Shard) grantSession(ctx context.Context, g *group, ttl time.Duration) (*session, error) {
	if ttl > 0 {
		return g.sessions.openFor(ctx, s.guards, ttl)
	}
	for {
		x, _, err := s.session(ctx, g)
		if err != nil || x.good() { // the strict clock, before anything hangs on it
			return x, err
		}
	}
}

// acquisition is one Lock operation of a session, from its proposal to its grant or its undoing.
type acquisition struct {
	x      *session
	r      *request
	guards []*fsmpb.Guard // of the view
	seq    uint64
	round  uint64          // of the listener, when it began
	own    bool            // the session is the grant's own, and ends with it
	limit  time.Duration   // of its first attempts
	behind *wire.LockParty // whom it waits for, as was last heard; nil: not known
	undone <-chan struct{} // closed when nothing is left of what may have been done under a session that was lost; nil: nothing was
}

func (a *acquisition) run(ctx context.Context, op *fsmpb.Op) (*grant, *fsmpb.Result, error) {
	sctx := a.x.hold.during(ctx) // a lost session ends the waiting
	seq, low, err := a.x.seqs.begin(sctx)
	if err != nil {
		if ctx.Err() == nil { // nothing was done under the session that ended
			return nil, nil, errNoSession
		}
		return nil, nil, a.x.g.gaveUp(ctx, a.r.what, false)
	}
	a.seq, a.round = seq, a.x.g.listener.round()
	op.Session, op.Seq, op.Low = uint64(a.x.id()), a.seq, low
	reply, repeated, err := a.x.g.callFor(sctx, a.limit, a.r.what, op)
	res := reply.result
	a.behind = reply.behind
	queued := err == nil && res.GetStatus() == fsmpb.Result_QUEUED
	if queued {
		// The queue itself remembers the operation from here on: a long wait does not keep later results from being forgotten.
		a.x.seqs.finish(a.seq)
		res, err = a.queued(sctx)
	}
	if (queued || repeated) && err == nil && res.GetStatus() == fsmpb.Result_OK && len(a.guards) > 0 { // they were current when it began to wait
		var now *fsmpb.Result
		// It takes no number of the session's: all others may wait until that of the lock is answered.
		now, err = a.x.g.call(sctx, a.r.what, &fsmpb.Op{Guards: a.guards, Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
		if errors.Is(err, ErrNoQuorum) { // which is true of the touch, while the grant was made
			err = a.x.g.gaveUp(sctx, a.r.what, true)
		}
		_, err = checked(a.r.what, now, err)
	}
	maybe := queued || repeated || errors.Is(err, ErrUnknown) // something is to be undone
	place := queued && a.r.op.GetKind() != fsmpb.Lock_JOB     // in a queue, which goes with the session. Who waits for a job wants to hear what it came to, and asks again
	switch {
	case errors.Is(err, errNoSession) && place:
		a.x.end(ErrLost)
		return nil, nil, a.x.g.n.sessionEnded()
	case errors.Is(err, errNoSession):
		a.x.end(ErrLost)
		return nil, nil, err
	case err != nil && !place && ctx.Err() == nil && errors.Is(err, ErrLost):
		// It lost no place in a queue that it knew of, or waits for a job, and asks again. What may have been done is undone, or the next attempt would find the name held, and a Grace would keep closed
		// what nobody held.
		if maybe {
			a.undone = a.undo()
		}
		return nil, nil, errNoSession
	case err != nil:
		// Asked before it is undone, which closes a session of its own.
		lost := a.x.hold.check() != nil
		if maybe || a.own { // at least that session is there
			a.undo()
		} else { // very many may come to this while there is no owner
			a.x.seqs.finish(a.seq)
		}
		if lost && (ctx.Err() == nil || errors.Is(err, ErrLost)) {
			return nil, nil, a.x.g.n.sessionEnded()
		}
		return nil, nil, err
	}
	return a.settle(res)
}

// awaitUndone waits until what may have been done under a lost session is undone. It is false if ctx ended.
func (a *acquisition) awaitUndone(ctx context.Context) bool {
	if a.undone != nil {
		select {
		case <-a.undone:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// settle turns the final result of the operation into a grant or an error.
func (a *acquisition) settle(res *fsmpb.Result) (*grant, *fsmpb.Result, error) {
	if res.GetStatus() != fsmpb.Result_OK {
		a.x.seqs.finish(a.seq)
		if a.own {
			a.undo()
		}
		return a.refused(res)
	}
	now := a.x.g.n.env.Clock.Now() // a system call
	g := &grant{s: a.x, kind: a.r.op.GetKind(), name: a.r.name, guards: a.guards, own: a.own, attempt: res.GetAttempt(), since: now}
	if a.r.op.GetGrace() > 0 {
		g.graced = append([][]byte{a.r.op.GetName()}, a.r.op.GetNames()...)
	}
	g.hold.init(a.x.g.n.env.Clock, Token(res.GetToken()), &a.x.lease)
	g.bound(time.Duration(a.r.op.GetMaxHold()))
	if !a.x.attach(g, a.round) || g.hold.check() != nil || !g.hold.trusted(now) {
		g.end(ErrLost)
		a.x.detach(g)
		a.undo()
		switch maxHold := time.Duration(a.r.op.GetMaxHold()); {
		case !a.x.good():
			return nil, nil, a.x.g.n.sessionEnded()
		case maxHold > 0:
			return nil, nil, fmt.Errorf("%w: MaxHold = %v was over at once", ErrLost, maxHold)
		}
		return nil, nil, errTakenBack
	}
	a.x.seqs.finish(a.seq)
	g.started()
	return g, res, nil
}

// bound makes the hold end d from now at the latest; 0: not. The owner counts from when it hears of it, which is later; if it never does,
// the release that this node sends then is what frees the name.
func (g *grant) bound(d time.Duration) {
	if d > 0 {
		g.hold.until = g.hold.clock.Now() + d
		g.timer = g.hold.clock.AfterFunc(g.hold.until, func() {
			g.lose(ErrLost)
			g.giveBackLater()
		})
	}
}

// started tells the owner that this node's timer of MaxHold runs. Until it hears of it, it takes the grant from nobody.
func (g *grant) started() {
	if g.hold.until == 0 {
		return
	}
	n := g.s.g.n
	n.life.tasks.spawn(func() { // stops when the owner knows, or with the hold or the node
		ctx, cancel := context.WithCancel(n.life.ctx)
		defer cancel()
		ctx = g.hold.context(ctx)
		op := &fsmpb.Op{Kind: &fsmpb.Op_Started{Started: &fsmpb.Started{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.token)}}}
		if _, err := g.s.call(ctx, "acknowledge grant", nil, op); err != nil {
			n.aside().Debug("grant was not acknowledged", "shard", g.s.g.id, "token", uint64(g.hold.token), "err", err)
		}
	})
}

func (a *acquisition) refused(res *fsmpb.Result) (*grant, *fsmpb.Result, error) {
	switch res.GetStatus() {
	case fsmpb.Result_HELD:
		return nil, nil, a.held()
	case fsmpb.Result_MISMATCH:
		return nil, nil, fmt.Errorf("%w: the name is in use with %d permits, 0 is a lock", ErrConflict, res.GetPermits())
	case fsmpb.Result_DONE:
		if res.GetTrimmed() { // a repeated answer, without the result
			return nil, nil, errAgain
		}
		return nil, res, nil
	case fsmpb.Result_CANCELLED:
		if a.r.op.GetKind() == fsmpb.Lock_JOB {
			return nil, nil, errAgain
		}
		return nil, nil, errTakenBack
	}
	if _, err := checked(a.r.what, res, nil); err != nil {
		return nil, nil, err
	}
	return nil, nil, fmt.Errorf("%w: unexpected result %v", ErrUnknown, res.GetStatus())
}

// errTakenBack: the grant was released by force before its holder had heard of it.
var errTakenBack = fmt.Errorf("%w: the grant was taken back", ErrLost)

// errAgain: a job that was waited for was completed meanwhile, and its record says how.
var errAgain = errors.New("ask again")

// errWaited ends the waiting after LockOptions.Wait.
var errWaited = errors.New("waited long enough")

// queued waits until the operation is granted. The first answer that it is may go to a node that is dead or cut off by now. With a Grace the owner has to know whether it did, since what nobody
// held must not close the name: so it is asked again, and the grant is nobody's until that is answered.
func (a *acquisition) queued(ctx context.Context) (*fsmpb.Result, error) {
	if a.r.wait > 0 {
		began := time.Now()
		defer func() { a.r.wait = max(a.r.wait-time.Since(began), 1) }() // what is left, if it has to ask again
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, a.r.wait, errWaited)
		defer cancel()
	}
	for took := false; ; {
		reply, _, err := a.x.g.ask(ctx, "wait for "+a.r.what, &wire.OwnerRequest{Ask: &wire.OwnerRequest_Await{Await: &wire.Await{Session: uint64(a.x.id()), Seq: a.seq, Took: took}}})
		res := reply.GetResult()
		switch {
		case errors.Is(err, errWaited):
			return nil, a.held()
		case err != nil:
			// It waited behind another's hold: that is no failure to reach an owner.
			return nil, a.waited(context.Cause(ctx))
		case res.GetStatus() == fsmpb.Result_NO_SESSION:
			return nil, errNoSession
		case res.GetStatus() == fsmpb.Result_OK && a.r.op.GetGrace() > 0 && !took:
			took = true
			continue
		case res.GetStatus() != fsmpb.Result_QUEUED:
			return res, nil
		}
		a.behind = reply.GetBehind() // another may hold it by now
	}
}

// held is ErrHeld, with who holds it as far as is known.
func (a *acquisition) held() error {
	if a.behind == nil {
		return ErrHeld
	}
	return fmt.Errorf("%w: node %q with token %d", ErrHeld, a.x.g.n.memberOf(a.behind.GetNode()).Name, a.behind.GetToken())
}

// waited is the cause of why the waiting ended, with whom it was for as far as is known.
func (a *acquisition) waited(cause error) error {
	if a.behind == nil {
		return cause
	}
	return fmt.Errorf("waiting for node %q with token %d: %w", a.x.g.n.memberOf(a.behind.GetNode()).Name, a.behind.GetToken(), cause)
}

// undo cancels the operation in the background, until that is done or the session, which would undo it too, has ended in the log: see giveBackLater. Its number
// stays open until then, so that its result is kept. The channel is closed when that is over, also because the node ended; never if the node was closing already.
func (a *acquisition) undo() <-chan struct{} {
	through := make(chan struct{})
	x, seq, own := a.x, a.seq, a.own // not a, which then stays on its caller's stack
	x.g.returning(func(ctx context.Context) {
		defer close(through)
		if own {
			_ = x.close(ctx) // if it fails the session times out
			return
		}
		for {
			res, err := x.call(ctx, "cancel lock", nil, &fsmpb.Op{Kind: &fsmpb.Op_CancelLock{CancelLock: &fsmpb.CancelLock{Seq: seq}}})
			if err != nil {
				return
			}
			if res.GetStatus() != fsmpb.Result_INVALID { // else too many operations are not acknowledged
				x.seqs.finish(seq)
				return
			}
			sleep(ctx, lastPause)
		}
	})
	return through
}
