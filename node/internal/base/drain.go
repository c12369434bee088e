package base

import (
	"context"
	"errors"
)

// ErrDrainUnconfirmed marks an error of DrainNode if the node has never answered. The drain may then not have begun.
var ErrDrainUnconfirmed = errors.New("the node has not confirmed the drain")

type continuedDrainKey struct{}

// WithContinuedDrain marks the context of a call of Drain or DrainNode that must not begin a drain. The call fails
// unless the node is still draining, so a caller that polls cannot override an Undrain.
func WithContinuedDrain(ctx context.Context) context.Context {
	if ContinuesDrain(ctx) { // A caller that polls must not lengthen the context with each poll.
		return ctx
	}
	return context.WithValue(ctx, continuedDrainKey{}, true)
}

// ContinuesDrain reports whether ctx comes from WithContinuedDrain.
func ContinuesDrain(ctx context.Context) bool { return ctx.Value(continuedDrainKey{}) != nil }
