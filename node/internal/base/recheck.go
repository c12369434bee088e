package base

import (
	"context"
	"errors"
)

// A Rechecker belongs to a context that ends with a hold. Timers and goroutines normally end such a
// context. After a pause of the process they run in any order, so a write could overtake them.
type Rechecker interface {
	// Recheck ends the context before it returns, if the clock says that the hold is lost.
	Recheck()
}

// RecheckKey is the context key of the innermost Rechecker.
type RecheckKey struct{}

// Recheck ends ctx if ctx ends with a hold that the clock says is lost. Every write calls it first.
//
// The value under RecheckKey also passes through context.WithoutCancel, but the cancellation does not.
// A context that was detached from its hold therefore stays alive.
func Recheck(ctx context.Context) {
	if r, ok := ctx.Value(RecheckKey{}).(Rechecker); ok {
		r.Recheck()
	}
}

// RecheckedCause calls Recheck and returns the cause of ctx.
func RecheckedCause(ctx context.Context) error {
	Recheck(ctx)
	return context.Cause(ctx)
}

// WithRecheck returns a copy of ctx for which Recheck calls lose if check returns ErrLost. lose must
// end ctx before it returns, and may be called repeatedly.
func WithRecheck(ctx context.Context, check func() error, lose func(cause error)) context.Context {
	return &recheckContext{Context: ctx, check: check, lose: lose}
}

type recheckContext struct {
	context.Context
	check func() error
	lose  func(cause error)
}

func (c *recheckContext) Value(key any) any {
	if key == (RecheckKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// Recheck begins with the enclosing holds. Their strict reading of the clock ends an expired lease, so
// that even a check by the fast clock is right after a suspend.
func (c *recheckContext) Recheck() {
	Recheck(c.Context)
	if errors.Is(c.check(), ErrLost) {
		c.lose(ErrLost)
	}
}
