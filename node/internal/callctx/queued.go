package callctx

import "context"

type queuedKey struct{}

// WithQueued returns a context for an acquisition. If the acquisition has to wait, it calls f on the
// caller's goroutine once it has a place in the queue.
func WithQueued(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, queuedKey{}, f)
}

// Queued calls the function from WithQueued, if there is one.
func Queued(ctx context.Context) {
	if f, ok := ctx.Value(queuedKey{}).(func()); ok {
		f()
	}
}
