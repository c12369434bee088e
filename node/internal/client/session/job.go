package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
)

// Complete records the result and releases the run, even if ctx has ended, because fn has done its
// work and the work must not be repeated. If the record is refused, the run is released so that
// another caller can run the job.
func (g *Grant) Complete(ctx context.Context, result []byte, keep time.Duration) error {
	g.session.pendingResults.Add(1) // A background completion adds its own count.
	defer g.session.pendingResults.Add(-1)
	done := &fsmpb.JobDone{
		Name: []byte(g.name), Token: uint64(g.hold.Token()), Result: bytes.Clone(result), Keep: int64(keep), At: max(g.session.rt.Env.Date().UnixNano(), 0),
	}
	op := func(guards []*fsmpb.Guard) *fsmpb.Op {
		return &fsmpb.Op{Guards: guards, Kind: &fsmpb.Op_JobDone{JobDone: done}}
	}
	_, err := g.release(context.WithoutCancel(ctx), op(g.guards.current()))
	if errors.Is(err, base.ErrLost) {
		err = g.completeLost(context.WithoutCancel(ctx), op(g.guards.current()))
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, base.ErrNotHeld):
		return base.ErrLost
	case errors.Is(err, base.ErrSessionEnded): // The run ended with its session, so there is nothing left to try.
		return err
	case errors.Is(err, base.ErrClosed), !errors.Is(err, base.ErrUnknown) && !errors.Is(err, base.ErrNoQuorum) && !errors.Is(err, context.DeadlineExceeded):
		// DeadlineExceeded on its own means that nothing was sent. It is retried below, like
		// ErrUnknown and ErrNoQuorum.
		g.releaseLater()
		return err
	}
	// Retry without the view's guards. The caller may release them as soon as RunOnce returns, and
	// fn has already done its work under them.
	g.completeAsync(op(nil))
	return fmt.Errorf("%w: retrying in the background while the run is held: %w", base.ErrUnknown, context.DeadlineExceeded)
}

// completeLost records the result of a run that is lost only by this node's clock, for example
// while the shard has no owner. As long as the run exists in the log, no other caller has started
// the job. It returns ErrLost if a completion or release was already sent.
func (g *Grant) completeLost(ctx context.Context, op *fsmpb.Op) error {
	ctx, end, err := callctx.Begin(ctx, g.session.rt, true)
	if err != nil {
		return err
	}
	defer end()
	if err := g.releasing.Lock(ctx); err != nil {
		return err
	}
	defer g.releasing.Unlock()
	if g.sent || g.released.Load() {
		return base.ErrLost
	}
	g.sent = true
	_, err = g.send(ctx, op)
	return err
}

// completeAsync records the result in the background. Shutdown waits for it as it does for a
// callback, and does not end the run's session in the meantime.
func (g *Grant) completeAsync(op *fsmpb.Op) {
	g.hold.Release()
	g.session.callbacks.retain(g)
	g.session.pendingResults.Add(1)
	// The goroutine stops when the result is recorded or refused, as it is once the session has
	// ended in the log, or when the node ends.
	if !g.session.rt.Tasks.Go(func() {
		defer g.session.callbacks.Leave(g)
		defer g.session.pendingResults.Add(-1)
		if err := g.sendInBackground(g.session.rt.Ctx, op); err != nil {
			g.session.rt.Log.Warn("result of a job was not recorded", "shard", g.session.shard, "token", uint64(g.hold.Token()), "err", err)
			g.releaseLater()
		}
	}) {
		g.session.pendingResults.Add(-1)
		g.session.callbacks.Leave(g)
	}
}
