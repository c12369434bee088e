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

// request describes what to acquire and how.
type request struct {
	what string        // operation name for errors, such as "lock"
	name string        // the first name, if there are several
	op   *fsmpb.Lock   // op is the lock operation without its first name, which acquire fills in.
	ttl  time.Duration // if positive, the grant gets a dedicated session
	wait time.Duration // if positive, the longest time in the queue
	// bounds is set for calls that do not wait for a holder. RequestTimeout applies to such a call
	// if its context has no deadline.
	bounds bool
}

// check validates the request before anything is sent.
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

// checkName rejects a name that is empty or too long.
func checkName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s: %w: the name is empty: give 1 to %d bytes", what, ErrInvalid, fsm.MaxName)
	case len(name) > fsm.MaxName:
		return fmt.Errorf("%s: %w: the name has %d bytes, at most %d are allowed", what, ErrTooLarge, len(name), fsm.MaxName)
	}
	return nil
}

// acquire obtains a grant. A result that is neither OK nor an error common to all requests, such as
// a job that is already done, is returned unchanged and without a grant.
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
		if err == nil && s.n.life.retired.Load() { // Nothing would release a grant that is made now.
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
			// Only the first reply to an operation carries a large result, and that reply may have
			// arrived too late. Allow the next attempt more time.
			limit = s.n.longer(limit)
		case errors.Is(err, errAgain):
			return nil, nil, g.gaveUp(ctx, r.what, false)
		case !errors.Is(err, errNoSession):
			return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, err)
		case s.in != nil, s.n.life.ctx.Err() != nil:
			return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, s.n.sessionEnded())
		case !a.awaitUndone(ctx):
			// The call was waiting for another caller's run of a job and has no run of its own.
			// Report the wait instead of an unreachable owner.
			if a.behind != nil {
				return nil, nil, fmt.Errorf("%s %q: %w", r.what, r.name, a.waited(context.Cause(ctx)))
			}
			return nil, nil, g.gaveUp(ctx, r.what, a.undone != nil)
		}
		// Nothing was done, or it has been undone. Try again, either with a new session or to learn
		// the outcome of the job.
	}
}

// grantSession returns the session to which a grant will be attached. A grant with a TTL gets a
// dedicated session.
func (s *Shard) grantSession(ctx context.Context, g *group, ttl time.Duration) (*session, error) {
	if ttl > 0 {
		return g.sessions.openFor(ctx, s.guards, ttl)
	}
	for {
		x, _, err := s.session(ctx, g)
		// Check by the strict clock before attaching anything to the session.
		if err != nil || x.good() {
			return x, err
		}
	}
}

// acquisition is one Lock operation of a session, from its proposal until it is granted or undone.
type acquisition struct {
	x      *session
	r      *request
	guards []*fsmpb.Guard // the view's guards
	seq    uint64
	round  uint64          // the listener's round when the operation began
	own    bool            // the session is dedicated to the grant and ends with it
	limit  time.Duration   // timeout of the first attempts
	behind *wire.LockParty // last known blocking holder; nil if unknown
	// undone is closed once everything that may have been done under a lost session has been
	// undone. It is nil if there is nothing to undo.
	undone <-chan struct{}
}

func (a *acquisition) run(ctx context.Context, op *fsmpb.Op) (*grant, *fsmpb.Result, error) {
	sctx := a.x.hold.during(ctx) // Losing the session ends the wait.
	seq, low, err := a.x.seqs.begin(sctx)
	if err != nil {
		if ctx.Err() == nil { // The session ended before anything was done under it.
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
		// From here on the lock queue itself remembers the operation. Finish the sequence number,
		// so that a long wait does not prevent later results from being discarded.
		a.x.seqs.finish(a.seq)
		res, err = a.queued(sctx)
	}
	// The guards were current when the wait began, but may be stale now. Check them again.
	if (queued || repeated) && err == nil && res.GetStatus() == fsmpb.Result_OK && len(a.guards) > 0 {
		var now *fsmpb.Result
		// The check uses no sequence number of the session, because all other numbers may be
		// blocked until the lock operation has been answered.
		now, err = a.x.g.call(sctx, a.r.what, &fsmpb.Op{Guards: a.guards, Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}})
		// ErrNoQuorum means "not done". That is true of the check, but the grant was made.
		if errors.Is(err, ErrNoQuorum) {
			err = a.x.g.gaveUp(sctx, a.r.what, true)
		}
		_, err = checked(a.r.what, now, err)
	}
	maybe := queued || repeated || errors.Is(err, ErrUnknown) // There may be something to undo.
	// A place in a queue is lost with the session. A caller that waits for a job only wants the
	// job's outcome, so it retries instead.
	place := queued && a.r.op.GetKind() != fsmpb.Lock_JOB
	switch {
	case errors.Is(err, errNoSession) && place:
		a.x.end(ErrLost)
		return nil, nil, a.x.g.n.sessionEnded()
	case errors.Is(err, errNoSession):
		a.x.end(ErrLost)
		return nil, nil, err
	case err != nil && !place && ctx.Err() == nil && errors.Is(err, ErrLost):
		// The caller lost no known place in a queue, or is waiting for a job, so it retries. Undo
		// whatever may have been done first. Otherwise the next attempt would find the name held,
		// and a Grace would block a name that no caller ever held.
		if maybe {
			a.undone = a.undo()
		}
		return nil, nil, errNoSession
	case err != nil:
		// Check for loss first, because undoing closes a dedicated session.
		lost := a.x.hold.check() != nil
		if maybe || a.own { // A dedicated session must be closed in any case.
			a.undo()
		} else { // Start no background work: very many calls may end here while the shard has no owner.
			a.x.seqs.finish(a.seq)
		}
		if lost && (ctx.Err() == nil || errors.Is(err, ErrLost)) {
			return nil, nil, a.x.g.n.sessionEnded()
		}
		return nil, nil, err
	}
	return a.settle(res)
}

// awaitUndone waits until everything that may have been done under a lost session has been undone.
// It returns false if ctx has ended.
func (a *acquisition) awaitUndone(ctx context.Context) bool {
	if a.undone != nil {
		select {
		case <-a.undone:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// settle converts the operation's final result into a grant or an error.
func (a *acquisition) settle(res *fsmpb.Result) (*grant, *fsmpb.Result, error) {
	if res.GetStatus() != fsmpb.Result_OK {
		a.x.seqs.finish(a.seq)
		if a.own {
			a.undo()
		}
		return a.refused(res)
	}
	now := a.x.g.n.env.Clock.Now() // Read the clock once; it is a system call.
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

// bound makes the hold end at most d from now. Zero means no limit. The owner starts its own timer
// later, when it receives the holder's acknowledgement. If the acknowledgement never arrives, the
// release that this node sends at the deadline frees the name.
func (g *grant) bound(d time.Duration) {
	if d > 0 {
		g.hold.until = g.hold.clock.Now() + d
		g.timer = g.hold.clock.AfterFunc(g.hold.until, func() {
			g.lose(ErrLost)
			g.giveBackLater()
		})
	}
}

// started notifies the owner that this node's MaxHold timer is running. The owner does not reclaim
// the grant before it has this acknowledgement.
func (g *grant) started() {
	if g.hold.until == 0 {
		return
	}
	n := g.s.g.n
	// The goroutine stops when the owner has replied, or when the hold or the node ends.
	n.life.tasks.spawn(func() {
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
		if res.GetTrimmed() { // A repeated reply lacks the job's result.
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

// errTakenBack means that the grant was released by force before its holder learned of it.
var errTakenBack = fmt.Errorf("%w: the grant was taken back", ErrLost)

// errAgain means that an awaited job completed in the meantime. Repeating the request returns the
// recorded result.
var errAgain = errors.New("ask again")

// errWaited is the cause with which a wait ends after LockOptions.Wait.
var errWaited = errors.New("waited long enough")

// queued waits until a queued operation is granted.
//
// The first reply that reports the grant may go to a node that has since died or been partitioned.
// For a grant with a Grace, the owner must know whether the reply arrived, because a grant that was
// never held must not block the name. The node therefore confirms the grant in a second request and
// does not use the grant until that request is answered.
func (a *acquisition) queued(ctx context.Context) (*fsmpb.Result, error) {
	if a.r.wait > 0 {
		began := time.Now()
		// Keep the remaining wait time in case the request is repeated.
		defer func() { a.r.wait = max(a.r.wait-time.Since(began), 1) }()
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
			// The call was waiting behind another holder. That is not a failure to reach an owner.
			return nil, a.waited(context.Cause(ctx))
		case res.GetStatus() == fsmpb.Result_NO_SESSION:
			return nil, errNoSession
		case res.GetStatus() == fsmpb.Result_OK && a.r.op.GetGrace() > 0 && !took:
			took = true
			continue
		case res.GetStatus() != fsmpb.Result_QUEUED:
			return res, nil
		}
		a.behind = reply.GetBehind() // The holder may have changed.
	}
}

// held returns ErrHeld, naming the holder if it is known.
func (a *acquisition) held() error {
	if a.behind == nil {
		return ErrHeld
	}
	return fmt.Errorf("%w: node %q with token %d", ErrHeld, a.x.g.n.memberOf(a.behind.GetNode()).Name, a.behind.GetToken())
}

// waited returns the cause that ended the wait, naming the blocking holder if it is known.
func (a *acquisition) waited(cause error) error {
	if a.behind == nil {
		return cause
	}
	return fmt.Errorf("waiting for node %q with token %d: %w", a.x.g.n.memberOf(a.behind.GetNode()).Name, a.behind.GetToken(), cause)
}

// undo cancels the operation in the background. It keeps trying until it succeeds or the session
// has ended in the log, which also undoes the operation. It does not stop when the session merely
// ends locally, for the same reason as a background release. The operation's sequence number stays
// open until then, so that its result is retained.
//
// The returned channel is closed when the background work ends, even if it ends because the node
// did. The channel is never closed if the node was already closing.
func (a *acquisition) undo() <-chan struct{} {
	through := make(chan struct{})
	// Copy the fields, so that the acquisition can stay on its caller's stack.
	x, seq, own := a.x, a.seq, a.own
	x.g.returning(func(ctx context.Context) {
		defer close(through)
		if own {
			_ = x.close(ctx) // If this fails, the session expires.
			return
		}
		for {
			res, err := x.call(ctx, "cancel lock", nil, &fsmpb.Op{Kind: &fsmpb.Op_CancelLock{CancelLock: &fsmpb.CancelLock{Seq: seq}}})
			if err != nil {
				return
			}
			// INVALID means that too many operations are unacknowledged; retry then.
			if res.GetStatus() != fsmpb.Result_INVALID {
				x.seqs.finish(seq)
				return
			}
			sleep(ctx, lastPause)
		}
	})
	return through
}
