package call

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
)

// A handlerContext ends with the caller's context, at the deadline, when the hold is lost and when
// the handler returns. Of the caller's values it has only the pprof labels, so that a handler behaves the same on
// every node.
//
// A timer and two registrations cost more than the rest of a local call. They are created only if
// the handler uses its context.
type handlerContext struct {
	caller   context.Context
	deadline time.Time
	hold     router.Admission
	retried  bool
	left     atomic.Bool // the admission has ended

	mu       sync.Mutex // guards the fields below
	inner    context.Context
	cancel   context.CancelCauseFunc // of inner
	release  func()
	returned bool
}

func (c *handlerContext) Deadline() (time.Time, bool) { return c.deadline, true }
func (c *handlerContext) Done() <-chan struct{}       { return c.materialize().Done() }
func (c *handlerContext) Err() error                  { return c.materialize().Err() }

func (c *handlerContext) Value(key any) any {
	switch key.(type) {
	case enclosingKey:
		return c.enclosing()
	case handlerKey, base.RecheckKey:
		return c
	}
	// A local handler runs on its caller's goroutine, and an entity's label must join the caller's labels.
	if key != nil && reflect.TypeOf(key).PkgPath() == "runtime/pprof" {
		return c.caller.Value(key)
	}
	if v := c.hold.Attach(context.Background()).Value(key); v != nil {
		return v
	}
	return c.materialize().Value(key) // This serves context.Cause and derived contexts.
}

// Recheck implements base.Rechecker.
func (c *handlerContext) Recheck() {
	if base.RecheckedCause(c.hold.Lost()) != nil {
		c.materialize()
		c.cancel(base.ErrLost)
	}
}

func (c *handlerContext) materialize() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner != nil {
		return c.inner
	}
	timed, stopTimer := context.WithDeadline(context.Background(), c.deadline)
	ctx, cancel := context.WithCancelCause(timed)
	stopCaller := whenDone(c.caller, func() {
		if time.Until(c.deadline) > 0 { // Otherwise the timer reports DeadlineExceeded.
			cancel(nil)
		}
	})
	stopHold := whenDone(c.hold.Lost(), func() { cancel(base.ErrLost) })
	c.inner, c.cancel, c.release = ctx, cancel, func() {
		stopCaller()
		stopHold()
		stopTimer()
	}
	if c.returned {
		c.release()
	}
	return ctx
}

// Cancelable returns a context for the rest of a handler's work, and the function that cancels it. It
// is cheaper than context.WithCancelCause, because it cancels the handler's own context.
func Cancelable(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	c, ok := ctx.(*handlerContext)
	if !ok {
		return context.WithCancelCause(ctx)
	}
	c.materialize()
	return c, c.cancel
}

// whenDone is context.AfterFunc, except that it has run f when it returns if ctx has already ended.
func whenDone(ctx context.Context, f func()) (stop func() bool) {
	if ctx.Err() != nil {
		f()
		return func() bool { return false }
	}
	return context.AfterFunc(ctx, f) // Runs at most once.
}

// interrupted reports whether the call was canceled, ran out of time or lost its hold.
func (c *handlerContext) interrupted() bool {
	return c.caller.Err() != nil || time.Until(c.deadline) <= 0 || c.hold.Check() != nil
}

// Interrupted reports whether the call that a Func got ctx for can no longer begin.
func Interrupted(ctx context.Context) bool { return ctx.(*handlerContext).interrupted() }

func (c *handlerContext) end() {
	c.mu.Lock()
	c.returned = true
	release := c.release
	c.mu.Unlock()
	if release != nil {
		release()
	}
}

func (c *handlerContext) leave() {
	if !c.left.Swap(true) {
		c.hold.Leave()
	}
}

type handlerKey struct{}

// Abandon lets a handover proceed without the handler that got ctx, whose effects must be fenced.
func Abandon(ctx context.Context) {
	if c, ok := ctx.Value(handlerKey{}).(*handlerContext); ok {
		c.leave()
	}
}

// Retried reports whether an earlier attempt of the handler's call had an unknown outcome. That
// attempt may still be running, or may even begin later.
func Retried(ctx context.Context) bool {
	c, ok := ctx.Value(handlerKey{}).(*handlerContext)
	return ok && c.retried
}

type enclosingKey struct{}

// enclosing describes the handler from which a call is made. The zero value stands for no handler.
type enclosing struct {
	draining <-chan struct{} // closed when a handover waits for the handler
	isCall   bool            // the handler serves a call, and not a forwarded request
}

func (c *handlerContext) enclosing() enclosing {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.returned { // The context has outlived its handler through context.WithoutCancel.
		return enclosing{}
	}
	return enclosing{draining: c.hold.Done(), isCall: true}
}

// InForward marks the context of a forwarded request, so that its calls do not stall the handover
// that begins when draining is closed.
func InForward(ctx context.Context, draining <-chan struct{}) context.Context {
	return context.WithValue(ctx, enclosingKey{}, enclosing{draining: draining})
}
