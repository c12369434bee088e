package node

import (
	"context"
	"sync"
	"time"
)

// A callCtx is the context of a public call: it ends with the caller's, with the node, or at a time. Most writes at their shard's owner wait for that in queuedOp.wait
// alone, where endsOf will do. So the real context, with a timer and entries in the caller's and in the node's, is made only when somebody asks for Done or a value.
type callCtx struct {
	n     *Node
	of    context.Context // the caller's
	until time.Time       // zero: no such time
	call  *callCtx        // that this is made from by during; nil: it is a call's own
	hold  *hold           // with which it ends, too; nil: none

	mu   sync.Mutex      // guards the fields below
	made context.Context // the real one; nil: nobody has asked yet
	undo func()          // ends made
	over bool            // the call has returned
}

// during is hold.context for as long as a call takes. Where that is the context of a call it makes nothing yet, either.
func (h *hold) during(ctx context.Context) context.Context {
	c, ok := ctx.(*callCtx)
	if !ok || c.hold != nil {
		return h.context(ctx)
	}
	return &callCtx{n: c.n, of: c.of, until: c.until, call: c, hold: h}
}

// real is the context that c stands for, and from then on goes by.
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

// end ends the call and all that was made from its context.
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

// Value also serves context.Cause, and the contexts made from c, which hang on the real one without a goroutine in between.
func (c *callCtx) Value(key any) any { return c.real().Value(key) }

func (c *callCtx) Err() error {
	if c.goesOn() {
		return nil
	}
	return c.real().Err()
}

// goesOn says that c has not ended, if that is known without the real context.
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

// held is closed when the hold has ended with which c does, nil if there is none.
func (c *callCtx) held() <-chan struct{} {
	if c.hold == nil {
		return nil
	}
	return c.hold.channel()
}

// ends are channels of which one is ready when a context has ended. Some may be nil. The end of an ownership does not do for that of the node: one may begin while that closes.
type ends struct {
	done, node, hold <-chan struct{}
	late             <-chan time.Time
	timer            *time.Timer // of late
}

// endsOf is for a wait that is mostly short: for the context of a call it makes a timer at most. Call stop after the wait.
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
