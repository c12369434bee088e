package node

import (
	"context"
	"sync"
)

// Most grants come and go without anybody waiting for anything of them, so these types make a channel only for who does. Their zero values are ready.

// signal is a channel that is closed once.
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

// turn is a mutex for which one waits only until a context ends.
type turn struct {
	mu    sync.Mutex // guards the fields below
	taken bool
	left  change // it is not taken any more
}

// take takes the turn. If that is free it does not ask for the channel of ctx, see callCtx.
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
