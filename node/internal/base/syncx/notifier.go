package syncx

import "sync"

// Notifier notifies any number of waiters that something has changed. A waiter gets the channel,
// checks its condition, and then waits. The zero value is ready to use.
type Notifier struct {
	mu sync.Mutex    // guards ch
	ch chan struct{} // nil if there are no waiters
}

// Next returns a channel that is closed at the next change.
func (c *Notifier) Next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch == nil {
		c.ch = make(chan struct{})
	}
	return c.ch
}

// Notify wakes all waiters. It never blocks.
func (c *Notifier) Notify() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch != nil {
		close(c.ch)
		c.ch = nil
	}
}

// Most grants are acquired and released without anything waiting on them, so these types allocate a
// channel only when there is a waiter. Their zero values are ready to use.

// Signal is a one-time event whose channel is closed when it fires.
type Signal struct {
	mu    sync.Mutex // guards the fields below
	ch    chan struct{}
	fired bool
}

// Done returns a channel that is closed by Fire.
func (s *Signal) Done() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
		if s.fired {
			close(s.ch)
		}
	}
	return s.ch
}

// Fire closes the channel. It may be called more than once.
func (s *Signal) Fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fired && s.ch != nil {
		close(s.ch)
	}
	s.fired = true
}
