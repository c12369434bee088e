package task

import (
	"context"
	"sync"
	"time"
)

// A waitContext limits a request's wait for its task. It ends with the request, with the holder, at
// the deadline, or at release. Most requests never wait, so the timer and the links to the other
// contexts are set up only when they are needed. It is safe for concurrent use.
type waitContext struct {
	request, holder context.Context
	deadline        time.Time

	mu       sync.Mutex      // guards the fields below
	derived  context.Context // nil until derive
	cancel   context.CancelFunc
	released bool
}

func (c *waitContext) Deadline() (time.Time, bool) { return c.derive().Deadline() }
func (c *waitContext) Done() <-chan struct{}       { return c.derive().Done() }

func (c *waitContext) Err() error {
	c.mu.Lock()
	unused := c.derived == nil && !c.released
	c.mu.Unlock()
	if unused && !c.reachedLimit() {
		return nil
	}
	return c.derive().Err()
}

// Value prefers the derived context, because context.Cause finds the cause among the values.
func (c *waitContext) Value(key any) any {
	c.mu.Lock()
	derived := c.derived
	c.mu.Unlock()
	if derived != nil {
		return derived.Value(key)
	}
	return c.request.Value(key)
}

func (c *waitContext) reachedLimit() bool {
	return c.request.Err() != nil || c.holder.Err() != nil || time.Until(c.deadline) <= 0
}

// derive returns the ordinary context that c stands for.
func (c *waitContext) derive() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.derived != nil {
		return c.derived
	}
	ctx, cancel := context.WithDeadline(c.request, c.deadline)
	unlink := context.AfterFunc(c.holder, cancel) // Runs at most once.
	c.derived = ctx
	c.cancel = func() {
		unlink()
		cancel()
	}
	if c.released || c.holder.Err() != nil {
		c.cancel()
	}
	return ctx
}

// release must be called when the wait is over.
func (c *waitContext) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.released = true
	if c.derived != nil {
		c.cancel()
	}
}
