package node

import (
	"context"
	"sync"
)

// Most grants are acquired and released without anything waiting on them, so these types allocate a
// channel only when there is a waiter. Their zero values are ready to use.

// signal is a one-time event whose channel is closed when it fires.
type signal struct {
	mu    sync.Mutex // guards the fields below
	ch    chan struct{}
	fired bool
}

func (s *signal) channel() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		if s.ch = make(chan struct{}); s.fired {
			close(s.ch)
		}
	}
	return s.ch
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fired && s.ch != nil {
		close(s.ch)
	}
	s.fired = true
}

// turn is a mutex whose lock operation can be canceled by a context.
type turn struct {
	mu    sync.Mutex // guards the fields below
	taken bool
	left  change // fires when the mutex is unlocked
}

// take locks the mutex, or returns the cause of ctx. If the mutex is free, it does not call
// ctx.Done, because a call context creates that channel lazily.
func (t *turn) take(ctx context.Context) error {
	for {
		t.mu.Lock()
		if !t.taken {
			t.taken = true
			t.mu.Unlock()
			return nil
		}
		left := t.left.next()
		t.mu.Unlock()
		select {
		case <-left:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (t *turn) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken = false
	t.left.change()
}
