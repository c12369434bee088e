package node

import (
	"context"
	"sync"
	"time"
)

// leading tracks the running callbacks of Lead and RunOnce. Shutdown cancels their contexts and
// waits for them, so that their grants are released only after they have returned.
type leading struct {
	idle chan struct{} // closed once close was called and no callback is running

	mu     sync.Mutex // guards the fields below
	closed bool
	grants map[*grant]int // reference count for each grant
}

func (x *leading) init() { x.idle, x.grants = make(chan struct{}), map[*grant]int{} }

// enter admits a callback, unless the node is shutting down. An admitted callback must call leave
// after its grant has been released.
func (x *leading) enter(g *grant) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return false
	}
	x.grants[g]++
	return true
}

// stay adds a reference to a grant that has already been admitted. It requires one more call to
// leave.
func (x *leading) stay(g *grant) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.grants[g]++
}

func (x *leading) leave(g *grant) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.grants[g]--; x.grants[g] > 0 {
		return
	}
	delete(x.grants, g)
	if x.closed && len(x.grants) == 0 {
		close(x.idle)
	}
}

// over reports whether new callbacks are no longer admitted.
func (x *leading) over() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.closed
}

// running reports whether any callback is running.
func (x *leading) running() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.grants) > 0
}

// busy reports whether a callback is running under a grant of the session. Such a session must not
// be ended in the log, but left to expire.
func (x *leading) busy(s *session) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for g := range x.grants {
		if g.s == s {
			return true
		}
	}
	return false
}

// close stops admitting callbacks and cancels the running ones. Their holds remain trusted.
func (x *leading) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return
	}
	x.closed = true
	if len(x.grants) == 0 {
		close(x.idle)
	}
	for g := range x.grants {
		g.hold.leave(ErrHandedOver)
	}
}

// drain waits for the callbacks to return after close, until the timeout passes or ctx ends.
func (x *leading) drain(ctx context.Context, timeout time.Duration) {
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-x.idle:
	case <-t.C:
	case <-ctx.Done():
	}
}
