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

// WithStepTimeout limits one step of a shutdown to d, and to a quarter of the time left in ctx. A
// timeout that has risen in a slow cluster would otherwise leave no time for the later steps.
func WithStepTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(end)/4)
	}
	return context.WithTimeout(ctx, d)
}
