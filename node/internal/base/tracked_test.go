package base

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Nil becomes the cause of an ended context, unless the end cannot have reached the function.
func TestTrackedContext_Result(t *testing.T) {
	derive := func(ctx context.Context) {
		_, cancel := context.WithTimeout(ctx, time.Hour)
		cancel()
	}
	for name, c := range map[string]struct {
		use  func(context.Context)
		want error
	}{
		"Done":          {func(ctx context.Context) { ctx.Done() }, ErrHandedOver},
		"Err":           {func(ctx context.Context) { _ = ctx.Err() }, ErrHandedOver},
		"Cause":         {func(ctx context.Context) { _ = context.Cause(ctx) }, ErrHandedOver},
		"Deadline":      {func(ctx context.Context) { ctx.Deadline() }, ErrHandedOver},
		"Derived":       {derive, ErrHandedOver},
		"Unused":        {func(context.Context) {}, nil},
		"Value":         {func(ctx context.Context) { ctx.Value(callbackKey{}) }, nil},
		"WithoutCancel": {func(ctx context.Context) { derive(context.WithoutCancel(ctx)) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			tracked := &TrackedContext{Context: ctx}
			c.use(tracked)
			if got := tracked.Result(nil); got != nil {
				t.Errorf("before the end: got %v, want nil", got)
			}
			cancel(ErrHandedOver)
			if got := tracked.Result(nil); !errors.Is(got, c.want) {
				t.Errorf("after the end: got %v, want %v", got, c.want)
			}
			if got := tracked.Result(ErrInvalid); !errors.Is(got, ErrInvalid) {
				t.Errorf("got %v, want the function's own error", got)
			}
		})
	}
}

// lateTimer is a context whose deadline has passed, but whose timer has not fired.
type lateTimer struct{ context.Context }

func (lateTimer) Deadline() (time.Time, bool) { return time.Now(), true }

// A function can notice a deadline before the context does.
func TestTrackedContext_Result_TimerIsLate(t *testing.T) {
	tracked := &TrackedContext{Context: lateTimer{t.Context()}}
	tracked.Deadline()
	if got := tracked.Result(nil); !errors.Is(got, context.DeadlineExceeded) {
		t.Errorf("got %v, want DeadlineExceeded", got)
	}
}
