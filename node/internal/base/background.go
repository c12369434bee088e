package base

import "context"

type backgroundKey struct{}

// InBackground marks the context of work that the library does on its own, so that observers can
// tell its calls from the user's. Every loop or cleanup of a feature that calls a shard needs the
// mark. Runtime.Ctx has it.
func InBackground(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// InForeground removes the mark of InBackground, for a callback of the user.
func InForeground(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, false)
}

// IsBackground reports whether ctx has the mark of InBackground.
func IsBackground(ctx context.Context) bool {
	marked, _ := ctx.Value(backgroundKey{}).(bool)
	return marked
}
