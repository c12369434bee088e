package node

import "sync"

// change tells any number of waiters that something changed: get the channel, look, then wait. The zero value is ready.
type change struct {
	mu sync.Mutex    // guards ch
	ch chan struct{} // nil: nobody waits
}

// next is closed at the next change.
func (c *change) next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch == nil {
		c.ch = make(chan struct{})
	}
	return c.ch
}

// change wakes all who wait. It never blocks.
func (c *change) change() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch != nil {
		close(c.ch)
		c.ch = nil
	}
}
