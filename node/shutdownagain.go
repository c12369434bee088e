package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/call"
)

// errAwaitsCaller is the result of a call of Shutdown that the running stop waits for.
var errAwaitsCaller = fmt.Errorf("shut down: %w: the node is already stopping, and waits for this callback", ErrClosed)

// shutdownHookKey marks the context of the functions of OnShutdown.
type shutdownHookKey struct{}

// stopContinuesWithout reports whether a stop has begun that does not depend on the call of Shutdown with ctx.
// A service, or the caller of HandOver, calls Shutdown itself once its last requests have finished. That caller
// may have derived its context from a request, so only an ended context counts after HandOver.
func (n *Node) stopContinuesWithout(ctx context.Context) bool {
	handOverEndedCaller := n.stopping() && ctx.Err() != nil
	return n.life.shutdownBegun.Load() || n.rt.StopDelay.Begun() || handOverEndedCaller
}

// stopAwaits reports whether ctx belongs to a callback that a stop waits for. Such a callback must neither
// wait for the stop, nor cut it short.
func stopAwaits(ctx context.Context) bool {
	switch {
	case ctx.Done() == nil: // context.WithoutCancel passes a context to a goroutine that outlives the callback.
		return false
	case call.InHandler(ctx), ctx.Value(shutdownHookKey{}) != nil: // A stop does not cancel these contexts.
		return true
	case errors.Is(ctx.Err(), context.Canceled):
		return base.CallbackOf(ctx) != "" || errors.Is(context.Cause(ctx), ErrHandedOver)
	}
	return false
}

// shutDownAgain waits for the first call of Shutdown, and returns its result. A second run of the steps would
// skip those that are in progress, and close the node before the peers know that it leaves.
func (n *Node) shutDownAgain(ctx context.Context) error {
	ended := ctx.Done()
	// A deferred call in main commonly gets the context that the signal has canceled.
	if _, hasDeadline := ctx.Deadline(); ctx.Err() != nil && !hasDeadline {
		ended = nil
	}
	select {
	case <-n.rt.Ctx.Done():
		err, _ := n.life.shutdownErr.Load().(error)
		return errors.Join(err, n.Close())
	case <-ended:
	}
	if stopAwaits(ctx) { // The first call has only now reached this callback.
		return errAwaitsCaller
	}
	return errors.Join(syncx.Cause(ctx), n.Close())
}
