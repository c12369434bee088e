package node

import (
	"context"
	"sync"
	"time"
)

// A callCtx is the context of a public call. It ends with the caller's context, with the node, or
// at a deadline.
//
// Most writes on the shard owner's node block only while their operation is queued, and the
// underlying channels suffice for that wait. The real context needs a timer and registrations with
// the caller's and the node's contexts, so it is created only when Done or Value is called.
type callCtx struct {
	n     *Node
	of    context.Context // the caller's context
	until time.Time       // the deadline; zero if there is none
	// call is the call context from which this one was derived for a hold. It is nil in a call's
	// own context.
	call *callCtx
	hold *hold // if not nil, the context also ends with this hold

	mu   sync.Mutex      // guards the fields below
	made context.Context // the real context; nil until needed
	undo func()          // cancels the real context
	over bool            // the call has returned
}

// during returns a context that ends with ctx or the hold, for use during one call. If ctx is a
// call context, the result also creates its real context lazily.
func (h *hold) during(ctx context.Context) context.Context {
	c, ok := ctx.(*callCtx)
	if !ok || c.hold != nil {
		return h.context(ctx)
	}
	return &callCtx{n: c.n, of: c.of, until: c.until, call: c, hold: h}
}

// real returns the real context, creating it if necessary. From then on, c delegates to it.
func (c *callCtx) real() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.made == nil && c.hold != nil {
		c.made = c.hold.context(c.call.real())
	}
	if c.made != nil {
		return c.made
	}
	ctx, stop := c.n.watching(c.of)
	c.made, c.undo = ctx, stop
	if !c.until.IsZero() {
		timed, release := context.WithDeadline(ctx, c.until)
		c.made, c.undo = timed, func() {
			release()
			stop()
		}
	}
	if c.over {
		c.undo()
	}
	return c.made
}

// end finishes the call and cancels all contexts derived from c.
func (c *callCtx) end() {
	c.mu.Lock()
	c.over = true
	undo := c.undo
	c.mu.Unlock()
	if undo != nil {
		undo()
	}
	c.n.life.calls.leave()
}

func (c *callCtx) Deadline() (time.Time, bool) {
	if c.until.IsZero() {
		return c.of.Deadline()
	}
	return c.until, true
}

func (c *callCtx) Done() <-chan struct{} { return c.real().Done() }

// Value also serves context.Cause and derived contexts, which attach to the real context directly,
// without an extra goroutine.
func (c *callCtx) Value(key any) any { return c.real().Value(key) }

func (c *callCtx) Err() error {
	if c.goesOn() {
		return nil
	}
	return c.real().Err()
}

// goesOn reports whether c is known to be active without consulting the real context.
func (c *callCtx) goesOn() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.made != nil:
		return false
	case c.hold != nil:
		return c.hold.goesOn() && c.call.Err() == nil
	}
	return !c.over && c.of.Err() == nil && c.n.life.ctx.Err() == nil && (c.until.IsZero() || time.Until(c.until) > 0)
}

// held returns a channel that is closed when the hold of c ends, or nil if c has no hold.
func (c *callCtx) held() <-chan struct{} {
	if c.hold == nil {
		return nil
	}
	return c.hold.channel()
}

// ends is a set of channels, one of which becomes ready when a context ends. Some may be nil. The
// end of an ownership cannot stand in for the end of the node, because an ownership may begin while
// the node is closing.
type ends struct {
	done, node, hold <-chan struct{}
	late             <-chan time.Time
	timer            *time.Timer // the timer behind the deadline channel
}

// endsOf returns the channels that signal the end of ctx. It is meant for waits that are usually
// short: for a call context it creates at most a timer. The caller must call stop after the wait.
func endsOf(ctx context.Context) ends {
	c, ok := ctx.(*callCtx)
	if !ok {
		return ends{done: ctx.Done()}
	}
	e := ends{done: c.of.Done(), node: c.n.life.ctx.Done(), hold: c.held()}
	if !c.until.IsZero() {
		e.timer = time.NewTimer(time.Until(c.until))
		e.late = e.timer.C
	}
	return e
}

func (e *ends) stop() {
	if e.timer != nil {
		e.timer.Stop()
	}
}
