package session

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// releaseState tracks the progress of a grant's release.
type releaseState struct {
	released atomic.Bool // the release is complete
	async    atomic.Bool // a background release has been started
	// unreported is set if the background release succeeded and no caller has been told so yet.
	unreported   atomic.Bool
	releasing    syncx.Mutex // held during a release; guards the fields below
	sent         bool        // a release was sent or is about to be sent
	mayBeApplied bool        // a release may have been applied
}

// release releases the grant by sending op. A nil op closes the grant's dedicated session instead,
// which the state machine does only while the token is current.
//
// The grant is no longer trusted from the moment the release is sent, whatever the outcome, because
// the cluster may grant the name to another holder before the reply arrives. The call may be
// repeated after an error. A grant that was already lost or released is reported as such without
// contacting the owner.
func (g *Grant) release(ctx context.Context, op *fsmpb.Op) (_ *fsmpb.Result, err error) {
	switch {
	case g == nil:
		return nil, base.ErrNotHeld
	case errors.Is(g.hold.Check(), base.ErrLost), ctx.Err() != nil && errors.Is(g.hold.CheckStrict(), base.ErrLost):
		// While ctx is active, the strict clock is checked below, just before the release is sent.
		return nil, base.ErrLost
	case g.released.Load():
		return nil, base.ErrNotHeld
	}
	defer g.session.rt.Observers.Call(ctx, "release", int(g.session.Shard()), g.name, false).End(&err)
	ctx, end, err := callctx.Begin(ctx, g.session.rt, true)
	if err != nil {
		return nil, err
	}
	defer end()
	if err := g.releasing.Lock(ctx); err != nil {
		return nil, err
	}
	defer g.releasing.Unlock()
	if ctx.Err() != nil {
		return nil, syncx.Cause(ctx)
	}
	if err := g.beginRelease(); err != nil {
		return nil, err
	}
	ctx, cancel := callctx.Outliving(ctx, g.session.rt)
	defer cancel()
	return g.send(ctx, op)
}

// Unlock releases the grant. If ctx ends first, the release continues in the background. Otherwise
// a caller that deferred Unlock with a request's context could leave the name held for the lifetime
// of this node.
func (g *Grant) Unlock(ctx context.Context) error {
	if g == nil {
		return base.ErrNotHeld
	}
	_, err := g.release(ctx, g.unlockOp())
	return g.finishRelease(ctx, err)
}

// finishRelease handles the result of a release and returns the error for the caller. If there is
// still something to release, it continues the release in the background.
func (g *Grant) finishRelease(ctx context.Context, err error) error {
	switch {
	case err == nil, errors.Is(err, base.ErrFenced) && ctx.Err() == nil:
		// If ctx has ended, ErrFenced may be its cause and come from another call.
		return err
	case endedByHold(ctx) && !g.nothingToRelease():
		// The error may report the end of another hold, which says nothing about this one.
		err = ctx.Err()
	case errors.Is(err, base.ErrNotHeld) && g.unreported.CompareAndSwap(true, false):
		return nil
	case errors.Is(err, base.ErrLost), errors.Is(err, base.ErrNotHeld):
		return err
	}
	g.releaseLater()
	return err
}

// nothingToRelease reports whether there is nothing left to release.
func (g *Grant) nothingToRelease() bool {
	return g.released.Load() || errors.Is(g.hold.CheckStrict(), base.ErrLost) || !g.dedicatedSession && errors.Is(g.session.hold.Check(), base.ErrNotHeld)
}

// endedByHold reports whether ctx ended because some hold ended.
func endedByHold(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return errors.Is(cause, base.ErrLost) || errors.Is(cause, base.ErrNotHeld) || errors.Is(cause, base.ErrHandedOver)
}

// unlockOp returns the operation that releases the grant, or nil if closing its dedicated session
// does that.
func (g *Grant) unlockOp() *fsmpb.Op {
	if g.dedicatedSession {
		return nil
	}
	return &fsmpb.Op{Kind: &fsmpb.Op_Unlock{Unlock: &fsmpb.Unlock{Kind: g.kind, Name: []byte(g.name), Token: uint64(g.hold.Token())}}}
}

// Release releases a grant that its holder cannot release or has failed to release. It waits until
// ctx ends, for at most RequestTimeout.
func (g *Grant) Release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.session.rt.Timing().Request)
	defer cancel()
	_ = g.Unlock(ctx) // After an error, the release continues in the background.
}

// releaseLater releases the grant in the background, unless that has been started or done already.
//
// The release continues even after the session has ended locally, because no TTL expires in the log
// while the shard has no owner. If the release stopped, the grant would later count as that of a
// dead holder, and its Grace would block the name.
func (g *Grant) releaseLater() {
	if g.released.Load() || !g.async.CompareAndSwap(false, true) {
		return
	}
	g.hold.Release()
	g.session.manager.releaseInBackground(func(ctx context.Context) {
		if err := g.sendInBackground(ctx, g.unlockOp()); err != nil {
			g.session.rt.Log.Debug("cannot release grant", "shard", g.session.shard, "token", uint64(g.hold.Token()), "err", err)
		}
	})
}

// sendInBackground sends a release from a background goroutine, unless the grant has been released
// in the meantime.
func (g *Grant) sendInBackground(ctx context.Context, op *fsmpb.Op) error {
	if err := g.releasing.Lock(ctx); err != nil {
		return err
	}
	defer g.releasing.Unlock()
	if g.released.Load() {
		return nil
	}
	g.sent = true
	g.unreported.Store(true) // Set this before other goroutines can see the grant as released.
	_, err := g.send(ctx, op)
	if err != nil {
		g.unreported.Store(false)
	}
	return err
}

// beginRelease stops trusting the hold before its release is first sent. It returns an error if
// there is nothing to release.
func (g *Grant) beginRelease() error {
	switch {
	case g.released.Load():
		return base.ErrNotHeld
	case !g.sent && !g.async.Load():
		if err := g.hold.CheckStrict(); err != nil && !g.async.Load() {
			return err
		}
		if !g.hold.Release() && !g.async.Load() {
			return base.ErrLost // The hold was lost in the meantime.
		}
		g.sent = true
	case !g.dedicatedSession && !g.session.valid():
		return base.ErrLost // The hold was lost with its session.
	}
	g.hold.Release() // A background release may have begun without having reached this step.
	return nil
}

// send sends the release. A result that leaves the grant in place, such as a failed guard, is
// returned as an error, except for NOT_FOUND.
func (g *Grant) send(ctx context.Context, op *fsmpb.Op) (*fsmpb.Result, error) {
	if op == nil {
		switch err := g.session.close(ctx, g.Guard()); {
		case errors.Is(err, errGrantTaken):
			g.markRemovedAndClose()
			return nil, base.ErrLost // The grant was released by force, and the notice has not arrived yet.
		case err != nil:
			return nil, err
		}
		g.markRemoved()
		return &fsmpb.Result{Status: fsmpb.Result_OK}, nil
	}
	var guards Guards
	if len(op.GetGuards()) > 0 {
		guards = g.guards
	}
	res, err := g.session.callGuarded(ctx, "release", guards, op)
	if errors.Is(err, base.ErrNoSession) || errors.Is(err, base.ErrSessionEnded) {
		if err := g.endGrace(ctx); err != nil {
			return nil, err
		}
	}
	switch {
	case errors.Is(err, base.ErrNoSession):
		return nil, base.ErrLost
	case err != nil:
		g.mayBeApplied = g.mayBeApplied || errors.Is(err, base.ErrUnknown)
		return nil, err
	case res.GetStatus() == fsmpb.Result_NOT_HELD && !g.mayBeApplied:
		g.markRemovedAndClose()
		return nil, base.ErrLost // The grant was released by force, and the notice has not arrived yet.
	case res.GetStatus() == fsmpb.Result_OK, res.GetStatus() == fsmpb.Result_NOT_HELD:
		g.markRemovedAndClose()
	}
	return base.CheckResult("release", res, nil)
}

// endGrace ends the Grace of a grant whose session has ended in the log, provided that the holder
// had released the grant before. A Grace exists only to let a dead holder's work finish. Names that
// are not blocked are unaffected.
func (g *Grant) endGrace(ctx context.Context) error {
	if !g.hold.Released() {
		return nil // The grant was lost, not released.
	}
	for _, name := range g.graceNames {
		op := &fsmpb.Op{Kind: &fsmpb.Op_EndGrace{EndGrace: &fsmpb.EndGrace{Kind: g.kind, Name: name, Token: uint64(g.hold.Token())}}}
		if _, err := g.session.router.Commit(ctx, "end grace", op); err != nil {
			return err
		}
	}
	return nil
}
