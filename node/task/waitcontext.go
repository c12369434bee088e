package task

import (
	"context"
	"sync"
	"time"
)

// A waitContext bounds a request's wait for its task. It ends with the request, with the holder, or after
// RequestTimeout. Most requests never wait, so the timer starts only when Done or Deadline is called.
type waitContext struct {
	holder *holder

	mu      sync.Mutex      // guards the fields below
	ctx     context.Context // the request's own until the timer starts
	release func()          // nil until then
}

func (c *waitContext) Done() <-chan struct{}       { return c.bounded().Done() }
func (c *waitContext) Deadline() (time.Time, bool) { return c.bounded().Deadline() }
func (c *waitContext) Err() error                  { return c.current().Err() }
func (c *waitContext) Value(key any) any           { return c.current().Value(key) }

func (c *waitContext) current() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ctx
}

func (c *waitContext) bounded() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.release == nil {
		ctx, cancel := context.WithTimeout(c.ctx, c.holder.runner.n.RequestTimeout())
		stop := context.AfterFunc(c.holder.active, cancel) // Runs at most once.
		c.ctx = ctx
		c.release = func() {
			stop()
			cancel()
		}
	}
	return c.ctx
}

// end stops the timer, and keeps an observer that has retained the context from starting it later.
func (c *waitContext) end() {
	c.mu.Lock()
	release := c.release
	c.release = func() {}
	c.mu.Unlock()
	if release != nil {
		release()
	}
}
