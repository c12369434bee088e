package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
)

// grant is the common part of locks, permits, leaderships and job runs: one grant of one or more
// names under one token.
type grant struct {
	hold hold
	s    *session
	kind fsmpb.Lock_Kind
	name string // the first name, if there are several
	// graced lists all names of the grant if a Grace blocks them when the holder dies. It is used
	// to end that Grace after a late release.
	graced [][]byte
	// guards are those of the view through which the grant was acquired. Writes made through the
	// grant depend on them.
	guards  []*fsmpb.Guard
	own     bool          // the session is dedicated to this grant
	attempt uint64        // attempt number of a job
	since   time.Duration // when this node learned of the grant
	revoked signal        // fires when the holder is asked to release
	timer   env.Timer     // the MaxHold timer, or nil
	giving
}

// giving tracks the progress of a grant's release.
type giving struct {
	released atomic.Bool // the release is complete
	later    atomic.Bool // a background release has been started
	// untold is set if the background release succeeded and no caller has been told so yet.
	untold atomic.Bool
	turn   turn // held during a release; guards the fields below
	sent   bool // a release was sent or is about to be sent
	tried  bool // a release may have been applied
}

// Token returns the grant's fencing token, or 0 for a zero value. Pass it with every write to the
// resource that the grant protects.
//
// That does not work when there are several holders at once, as with [Shard.Semaphore] and
// [Shard.RLock], because a larger token does not invalidate a smaller one there. Use
// [Shard.Guarded] instead.
func (g *grant) Token() Token {
	if g == nil {
		return 0
	}
	return g.hold.token
}

// Check returns nil while the grant is trusted, and [ErrLost] or [ErrNotHeld] afterward. See
// [Hold].
func (g *grant) Check() error {
	if g == nil {
		return ErrNotHeld
	}
	return g.hold.check()
}

// Done returns a channel that is closed when the grant is lost or released. See [Hold].
func (g *grant) Done() <-chan struct{} {
	if g == nil {
		return (&hold{}).channel()
	}
	return g.hold.channel()
}

// Context returns a context that ends with parent or with the grant. See [Hold].
func (g *grant) Context(parent context.Context) context.Context {
	if g == nil {
		return (&hold{}).context(parent)
	}
	return g.hold.context(parent)
}

// title returns the grant's name for error messages. It accepts a nil receiver.
func (g *grant) title() string {
	if g == nil {
		return ""
	}
	return g.name
}

// guard returns a guard that makes a write conditional on the grant.
func (g *grant) guard() *fsmpb.Guard {
	kind := fsmpb.Guard_LOCK
	switch g.kind {
	case fsmpb.Lock_ELECTION:
		kind = fsmpb.Guard_ELECTION
	case fsmpb.Lock_JOB:
		kind = fsmpb.Guard_JOB
	}
	return &fsmpb.Guard{Kind: kind, Name: []byte(g.name), Token: uint64(g.hold.token)}
}

// release releases the grant by sending op. A nil op closes the grant's dedicated session instead,
// which the state machine does only while the token is current.
//
// The grant is no longer trusted from the moment the release is sent, whatever the outcome, because
// the cluster may grant the name to another holder before the reply arrives. The call may be
// repeated after an error. A grant that was already lost or released is reported as such without
// contacting the owner.
func (g *grant) release(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	switch {
	case g == nil:
		return nil, ErrNotHeld
	case errors.Is(g.hold.check(), ErrLost), ctx.Err() != nil && errors.Is(g.hold.strict(), ErrLost):
		// While ctx is active, the strict clock is checked below, just before the release is sent.
		return nil, ErrLost
	case g.released.Load():
		return nil, ErrNotHeld
	}
	ctx, end, err := g.s.g.n.begin(ctx, true)
	if err != nil {
		return nil, err
	}
	defer end()
	if err := g.turn.take(ctx); err != nil {
		return nil, err
	}
	defer g.turn.leave()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err := g.leave(); err != nil {
		return nil, err
	}
	ctx, cancel := g.s.g.n.outliving(ctx)
	defer cancel()
	return g.send(ctx, op)
}

// outliving returns ctx, unless ctx ended because the hold being released ended. In that case it
// returns a detached context limited by RequestTimeout. This lets a caller release a hold using the
// hold's own context.
func (n *Node) outliving(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil || !errors.Is(context.Cause(ctx), ErrNotHeld) {
		return ctx, func() {}
	}
	free, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.c.RequestTimeout)
	stop := context.AfterFunc(n.life.ctx, cancel) // This runs once, unless it is stopped.
	return free, func() {
		stop()
		cancel()
	}
}

// unlock releases the grant. If ctx ends first, the release continues in the background. Otherwise
// a caller that deferred Unlock with a request's context could leave the name held for the lifetime
// of this node.
func (g *grant) unlock(ctx context.Context) error {
	if g == nil {
		return ErrNotHeld
	}
	_, err := g.release(ctx, g.unlockOp())
	return g.unreleased(ctx, err)
}

// unreleased handles the result of a release and returns the error for the caller. If there is
// still something to release, it continues the release in the background.
func (g *grant) unreleased(ctx context.Context, err error) error {
	switch {
	case err == nil, errors.Is(err, ErrFenced) && ctx.Err() == nil:
		// If ctx has ended, ErrFenced may be its cause and come from another call.
		return err
	case endedByHold(ctx) && !g.settled():
		// The error may report the end of another hold, which says nothing about this one.
		err = ctx.Err()
	case errors.Is(err, ErrNotHeld) && g.untold.CompareAndSwap(true, false):
		return nil
	case errors.Is(err, ErrLost), errors.Is(err, ErrNotHeld):
		return err
	}
	g.giveBackLater()
	return err
}

// settled reports whether there is nothing left to release.
func (g *grant) settled() bool {
	return g.released.Load() || errors.Is(g.hold.strict(), ErrLost) || !g.own && errors.Is(g.s.hold.check(), ErrNotHeld)
}

// endedByHold reports whether ctx ended because some hold ended.
func endedByHold(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return errors.Is(cause, ErrLost) || errors.Is(cause, ErrNotHeld) || errors.Is(cause, ErrHandedOver)
}

// unlockOp returns the operation that releases the grant, or nil if closing its dedicated session
// does that.
func (g *grant) unlockOp() *fsmpb.Op {
	if g.own {
		return nil
	}
	return &fsmpb.Op{Kind: &fsmpb.Op_Unlock{Unlock: &fsmpb.Unlock{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.token)}}}
}

// giveBack releases a grant that its holder cannot release or has failed to release. It waits until
// ctx ends, for at most RequestTimeout.
func (g *grant) giveBack(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.s.g.n.c.RequestTimeout)
	defer cancel()
	_ = g.unlock(ctx) // After an error, the release continues in the background.
}

// giveBackLater releases the grant in the background, unless that has been started or done already.
//
// The release continues even after the session has ended locally, because no TTL expires in the log
// while the shard has no owner. If the release stopped, the grant would later count as that of a
// dead holder, and its Grace would block the name.
func (g *grant) giveBackLater() {
	if g.released.Load() || !g.later.CompareAndSwap(false, true) {
		return
	}
	g.hold.release()
	g.s.g.returning(func(ctx context.Context) {
		if err := g.sendAgain(ctx, g.unlockOp()); err != nil {
			g.s.g.n.aside().Debug("grant was not given back", "shard", g.s.g.id, "token", uint64(g.hold.token), "err", err)
		}
	})
}

// returning runs f, which releases something, in the background. Shutdown waits for it.
func (g *group) returning(f func(ctx context.Context)) {
	g.returns.Add(1)
	// The goroutine stops when the release is done, its session has ended in the log, or the node
	// ends.
	if !g.n.life.tasks.spawn(func() {
		defer g.returns.Add(-1)
		f(g.n.life.ctx)
	}) {
		g.returns.Add(-1)
	}
}

// sendAgain sends a release from a background goroutine, unless the grant has been released in the
// meantime.
func (g *grant) sendAgain(ctx context.Context, op *fsmpb.Op) error {
	if err := g.turn.take(ctx); err != nil {
		return err
	}
	defer g.turn.leave()
	if g.released.Load() {
		return nil
	}
	g.sent = true
	g.untold.Store(true) // Set this before other goroutines can see the grant as released.
	_, err := g.send(ctx, op)
	if err != nil {
		g.untold.Store(false)
	}
	return err
}

// leave stops trusting the hold before its release is first sent. It returns an error if there is
// nothing to release.
func (g *grant) leave() error {
	switch {
	case g.released.Load():
		return ErrNotHeld
	case !g.sent && !g.later.Load():
		if err := g.hold.strict(); err != nil && !g.later.Load() {
			return err
		}
		if !g.hold.release() && !g.later.Load() {
			return ErrLost // The hold was lost in the meantime.
		}
		g.sent = true
	case !g.own && !g.s.good():
		return ErrLost // The hold was lost with its session.
	}
	g.hold.release() // A background release may have begun without having reached this step.
	return nil
}

// send sends the release. A result that leaves the grant in place, such as a failed guard, is
// returned as an error, except for NOT_FOUND.
func (g *grant) send(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	if op == nil {
		switch err := g.s.close(ctx, g.guard()); {
		case errors.Is(err, errTaken):
			g.over()
			return nil, ErrLost // The grant was released by force, and the notice has not arrived yet.
		case err != nil:
			return nil, err
		}
		g.gone()
		return &fsmpb.Result{Status: fsmpb.Result_OK}, nil
	}
	res, err := g.s.call(ctx, "release", op.GetGuards(), op)
	if errors.Is(err, errNoSession) || errors.Is(err, errEnded) {
		if err := g.reopen(ctx); err != nil {
			return nil, err
		}
	}
	switch {
	case errors.Is(err, errNoSession):
		return nil, ErrLost
	case err != nil:
		g.tried = g.tried || errors.Is(err, ErrUnknown)
		return nil, err
	case res.GetStatus() == fsmpb.Result_NOT_HELD && !g.tried:
		g.over()
		return nil, ErrLost // The grant was released by force, and the notice has not arrived yet.
	case res.GetStatus() == fsmpb.Result_OK, res.GetStatus() == fsmpb.Result_NOT_HELD:
		g.over()
	}
	return checked("release", res, nil)
}

// reopen ends the Grace of a grant whose session has ended in the log, provided that the holder had
// released the grant before. A Grace exists only to let a dead holder's work finish. Names that are
// not blocked are unaffected.
func (g *grant) reopen(ctx context.Context) error {
	if g.hold.state.Load() != holdReleased {
		return nil // The grant was lost, not released.
	}
	for _, name := range g.graced {
		op := &fsmpb.Op{Kind: &fsmpb.Op_EndGrace{EndGrace: &fsmpb.EndGrace{Kind: g.kind, Name: name, Token: uint64(g.hold.token)}}}
		if _, err := g.s.g.call(ctx, "end grace", op); err != nil {
			return err
		}
	}
	return nil
}

// gone records that the grant no longer exists in the state machine.
func (g *grant) gone() {
	g.released.Store(true)
	g.end(ErrNotHeld)
	g.s.detach(g)
}

// over records that an operation removed the grant from the state machine, and closes the grant's
// dedicated session, if any, in the background.
func (g *grant) over() {
	g.gone()
	if g.own {
		n := g.s.g.n
		// The goroutine stops when the session is closed or the node ends. If closing fails, the
		// session expires.
		n.life.tasks.spawn(func() { _ = g.s.close(n.life.ctx) })
	}
}

// end ends the hold locally, unless it has already ended.
func (g *grant) end(cause error) {
	if g.timer != nil {
		g.timer.Stop()
	}
	if errors.Is(cause, ErrNotHeld) {
		g.hold.release()
		return
	}
	g.lose(cause)
}

// lose ends the hold against its holder's will.
func (g *grant) lose(cause error) {
	if g.hold.end(cause) && errors.Is(cause, ErrLost) {
		g.s.g.n.stats.sessions.holdsLost.Add(1)
	}
}
