package base

import (
	"context"
	"errors"
	"time"
)

// ErrQuorumLost is documented in package node.
var ErrQuorumLost = errors.New("the stop takes a quorum away")

// IsStopError reports whether err is one with which a stopping node ends calls such as RunOnce and Lead.
func IsStopError(err error) bool { return errors.Is(err, ErrHandedOver) || errors.Is(err, ErrClosed) }

// LastStepsTime is what a stopping node needs to end its sessions and leave.
const LastStepsTime = 3 * time.Second

// BeforeLastSteps limits a wait of a shutdown, so that LastStepsTime of ctx remains. Of a short timeout, a
// third remains.
func BeforeLastSteps(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-min(LastStepsTime, time.Until(end)/3)))
}

// WithStepTimeout limits one step of a shutdown to d, and to a quarter of the time left in ctx. A
// timeout that has risen in a slow cluster would otherwise leave no time for the later steps.
func WithStepTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(end)/4)
	}
	return context.WithTimeout(ctx, d)
}
