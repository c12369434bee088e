package syncx

import (
	"context"
	"errors"
	"fmt"
)

// Cause returns the error for a call that the end of ctx interrupts, or nil while ctx is active. It is
// like context.Cause, but the result also matches ctx.Err. Callers test for context.Canceled, and the cause
// that a hold or an errgroup sets does not match that error.
func Cause(ctx context.Context) error {
	cause := context.Cause(ctx)
	if stop, ok := cause.(StopCause); ok {
		return stop.Err
	}
	if cause == nil || errors.Is(cause, ctx.Err()) {
		return cause
	}
	return fmt.Errorf("%w%.0w", cause, ctx.Err()) // The precision leaves out the second text.
}

// A StopCause ends the contexts of a node that stops. The caller of an interrupted call has canceled
// nothing, and must not take a failed node for its own cancellation, so Cause returns only Err.
type StopCause struct{ Err error }

func (c StopCause) Error() string { return c.Err.Error() }
func (c StopCause) Unwrap() error { return c.Err }
