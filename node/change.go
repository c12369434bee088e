package node

import "sync"

// change notifies any number of waiters that something has changed. A waiter gets the channel,
// checks its condition, and then waits. The zero value is ready to use.
type change struct {
	mu sync.Mutex    // guards ch
	ch chan struct{} // nil if there are no waiters
}

// next returns a channel that is closed at the next change.
func (c *change) next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch == nil {
		c.ch = make(chan struct{})
	}
	return c.ch
}

// change wakes all waiters. It never blocks.
func (c *change) change() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch != nil {
		close(c.ch)
		c.ch = nil
	}
}
