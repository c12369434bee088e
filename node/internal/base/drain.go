package base

import "context"

type continuedDrainKey struct{}

// WithContinuedDrain marks the context of a call of Drain or DrainNode that must not begin a drain. The call fails
// unless the node is still draining, so a caller that polls cannot override an Undrain.
func WithContinuedDrain(ctx context.Context) context.Context {
	return context.WithValue(ctx, continuedDrainKey{}, true)
}

// ContinuesDrain reports whether ctx comes from WithContinuedDrain.
func ContinuesDrain(ctx context.Context) bool { return ctx.Value(continuedDrainKey{}) != nil }
