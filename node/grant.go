package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/env"
)

// grant is what locks, permits, leaderships and runs have in common: one grant of a name, or of several, under one token.
type grant struct {
	hold    hold
	s       *session
	kind    fsmpb.Lock_Kind
	name    string         // the first, if there are several
	graced  [][]byte       // all of them, if a Grace keeps them closed when the holder dies: see reopen
	guards  []*fsmpb.Guard // of the view that it was acquired through: what is written by it depends on them
	own     bool           // the session is the grant's own
	attempt uint64         // of a job
	since   time.Duration  // when it was known here
	revoked signal         // its holder was asked to give it up
	timer   env.Timer      // of MaxHold; nil: none
	giving
}

// giving is how far a grant is given back.
type giving struct {
	released atomic.Bool // it was done
	later    atomic.Bool // a release goes on in the background, or did
	untold   atomic.Bool // it was done there, and nobody has asked since
	turn     turn        // is taken while a release is under way; guards the fields below
	sent     bool        // a release was sent, or is about to be
	tried    bool        // a release may have been done
}

// Token is the fencing token of the grant, 0 for a zero value. Give it with each write to what the grant protects. Not so where several hold
// at once, as by Semaphore and RLock: there a larger token does not end a smaller one, and Shard.Guarded is the way.
func (g *grant) Token() Token {
	if g == nil {
		return 0
	}
	return g.hold.token
}

// Check is nil while the grant is trusted, else ErrLost or ErrNotHeld. See Hold.
func (g *grant) Check() error {
	if g == nil {
		return ErrNotHeld
	}
	return g.hold.check()
}

// Done is closed when the grant is lost or released. See Hold.
func (g *grant) Done() <-chan struct{} {
	if g == nil {
		return (&hold{}).channel()
	}
	return g.hold.channel()
}

// Context ends with parent or with the grant. See Hold.
func (g *grant) Context(parent context.Context) context.Context {
	if g == nil {
		return (&hold{}).context(parent)
	}
	return g.hold.context(parent)
}

// title is the grant's name for errors.
func (g *grant) title() string {
	if g == nil {
		return ""
	}
	return g.name
}

// guard makes writes depend on the grant.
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

// release gives the grant back by op, nil for the end of its own session, which the state machine does only while the token is current. From the moment it is sent the grant is no longer trusted, whatever becomes of it, since the cluster may grant
// it to another before the answer is here. It may be called again after an error. What was lost or released is said without asking anybody.
func (g *grant) release(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	switch {
	case g == nil:
		return nil, ErrNotHeld
	case errors.Is(g.hold.check(), ErrLost), ctx.Err() != nil && errors.Is(g.hold.strict(), ErrLost): // while ctx goes on, leave asks the strict clock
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

// outliving is ctx, unless that ended because the hold that is being released ended: then it is bounded by RequestTimeout instead. A caller may
// well release under the hold's own context.
func (n *Node) outliving(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil || !errors.Is(context.Cause(ctx), ErrNotHeld) {
		return ctx, func() {}
	}
	free, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.c.RequestTimeout)
	stop := context.AfterFunc(n.life.ctx, cancel) // runs once, unless stopped
	return free, func() {
		stop()
		cancel()
	}
}

// unlock is release by an Unlock. What it comes not to before ctx ends goes on in the background: else the name would stay taken for as long as this
// node lives, by a caller that deferred its Unlock with the ctx of a request.
func (g *grant) unlock(ctx context.Context) error {
	if g == nil {
		return ErrNotHeld
	}
	_, err := g.release(ctx, g.unlockOp())
	return g.unreleased(ctx, err)
}

// unreleased is what a release that ended with err comes to: unless there is nothing left to release, it goes on in the background.
func (g *grant) unreleased(ctx context.Context, err error) error {
	switch {
	case err == nil, errors.Is(err, ErrFenced) && ctx.Err() == nil: // else it may be the error of another call, which ended ctx
		return err
	case endedByHold(ctx) && !g.settled(): // the end of another hold, which err may tell of, says nothing of this one
		err = ctx.Err()
	case errors.Is(err, ErrNotHeld) && g.untold.CompareAndSwap(true, false):
		return nil
	case errors.Is(err, ErrLost), errors.Is(err, ErrNotHeld):
		return err
	}
	g.giveBackLater()
	return err
}

// settled says that there is nothing left to release.
func (g *grant) settled() bool {
	return g.released.Load() || errors.Is(g.hold.strict(), ErrLost) || !g.own && errors.Is(g.s.hold.check(), ErrNotHeld)
}

// endedByHold says whether ctx ended because some hold did.
func endedByHold(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return errors.Is(cause, ErrLost) || errors.Is(cause, ErrNotHeld) || errors.Is(cause, ErrHandedOver)
}

// unlockOp releases the grant; nil: the end of its own session does.
func (g *grant) unlockOp() *fsmpb.Op {
	if g.own {
		return nil
	}
	return &fsmpb.Op{Kind: &fsmpb.Op_Unlock{Unlock: &fsmpb.Unlock{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.token)}}}
}

// giveBack releases a grant that its holder cannot, or has failed to, release. It waits for that while ctx goes on, up to RequestTimeout.
func (g *grant) giveBack(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.s.g.n.c.RequestTimeout)
	defer cancel()
	_ = g.unlock(ctx) // it goes on in the background
}

// giveBackLater releases the grant in the background, unless that is done. It outlives the session's end here: without an owner no TTL runs out in the
// log, and then what was given back would count as what a dead holder left, which a Grace keeps closed.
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

// returning has f give something back in the background, which a Shutdown waits for.
func (g *group) returning(f func(ctx context.Context)) {
	g.returns.Add(1)
	if !g.n.life.tasks.spawn(func() { // stops when that is done, or its session has ended in the log, or with the node
		defer g.returns.Add(-1)
		f(g.n.life.ctx)
	}) {
		g.returns.Add(-1)
	}
}

// sendAgain sends a release in the background, unless one was done meanwhile.
func (g *grant) sendAgain(ctx context.Context, op *fsmpb.Op) error {
	if err := g.turn.take(ctx); err != nil {
		return err
	}
	defer g.turn.leave()
	if g.released.Load() {
		return nil
	}
	g.sent = true
	g.untold.Store(true) // before others see that it is released
	_, err := g.send(ctx, op)
	if err != nil {
		g.untold.Store(false)
	}
	return err
}

// leave ends the trust in the hold, before its release is sent for the first time. It says why there is nothing to release.
func (g *grant) leave() error {
	switch {
	case g.released.Load():
		return ErrNotHeld
	case !g.sent && !g.later.Load():
		if err := g.hold.strict(); err != nil && !g.later.Load() {
			return err
		}
		if !g.hold.release() && !g.later.Load() {
			return ErrLost // meanwhile
		}
		g.sent = true
	case !g.own && !g.s.good():
		return ErrLost // with its session
	}
	g.hold.release() // if a release in the background has begun, and not come to that yet
	return nil
}

// send sends the release. A result that leaves the grant as it was, such as that of a guard, is returned as an error, but for NOT_FOUND.
func (g *grant) send(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	if op == nil {
		switch err := g.s.close(ctx, g.guard()); {
		case errors.Is(err, errTaken):
			g.over()
			return nil, ErrLost // against its holder's will, who has not heard yet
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
		return nil, ErrLost // against its holder's will, who has not heard yet
	case res.GetStatus() == fsmpb.Result_OK, res.GetStatus() == fsmpb.Result_NOT_HELD:
		g.over()
	}
	return checked("release", res, nil)
}

// reopen ends the Grace of a grant whose session has ended in the log, if its holder gave it back before: it is for what a dead holder was doing. Where nothing is
// closed it does nothing.
func (g *grant) reopen(ctx context.Context) error {
	if g.hold.state.Load() != holdReleased {
		return nil // lost
	}
	for _, name := range g.graced {
		op := &fsmpb.Op{Kind: &fsmpb.Op_EndGrace{EndGrace: &fsmpb.EndGrace{Kind: g.kind, Name: name, Token: uint64(g.hold.token)}}}
		if _, err := g.s.g.call(ctx, "end grace", op); err != nil {
			return err
		}
	}
	return nil
}

// gone notes that the state machine knows the grant no more.
func (g *grant) gone() {
	g.released.Store(true)
	g.end(ErrNotHeld)
	g.s.detach(g)
}

// over is gone for a grant that was released by an operation: a session of its own is left to be closed.
func (g *grant) over() {
	g.gone()
	if g.own {
		n := g.s.g.n
		n.life.tasks.spawn(func() { _ = g.s.close(n.life.ctx) }) // stops when closed, or with the node; if it fails the session times out
	}
}

// end ends the hold here, if it has not ended.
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

// lose ends the trust in the grant against its holder's will.
func (g *grant) lose(cause error) {
	if g.hold.end(cause) && errors.Is(cause, ErrLost) {
		g.s.g.n.stats.sessions.holdsLost.Add(1)
	}
}
