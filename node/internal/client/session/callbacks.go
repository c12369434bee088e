package session

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// Callbacks tracks the running callbacks of Lead and RunOnce. Shutdown cancels their contexts and
// waits for them, so that their grants are released only after they have returned.
type Callbacks struct {
	idle chan struct{} // closed once close was called and no callback is running

	mu     sync.Mutex // guards the fields below
	closed bool
	grants map[*Grant]int // reference count for each grant
}

// Init makes the value ready for use.
func (x *Callbacks) Init() { x.idle, x.grants = make(chan struct{}), map[*Grant]int{} }

// Enter admits a callback, unless the node is shutting down. An admitted callback must call leave
// after its grant has been released.
func (x *Callbacks) Enter(g *Grant) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return false
	}
	x.grants[g]++
	return true
}

// retain adds a reference to a grant that has already been admitted. It requires one more call to
// leave.
func (x *Callbacks) retain(g *Grant) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.grants[g]++
}

// Leave ends a callback that Enter admitted.
func (x *Callbacks) Leave(g *Grant) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.grants[g]--
	if x.grants[g] > 0 {
		return
	}
	delete(x.grants, g)
	if x.closed && len(x.grants) == 0 {
		close(x.idle)
	}
}

// Closed reports whether new callbacks are no longer admitted.
func (x *Callbacks) Closed() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.closed
}

// Running reports whether any callback is running.
func (x *Callbacks) Running() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.grants) > 0
}

// usesSession reports whether a callback is running under a grant of the session. Such a session
// must not be ended in the log, but left to expire.
func (x *Callbacks) usesSession(s *Session) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for g := range x.grants {
		if g.session == s {
			return true
		}
	}
	return false
}

// Close stops admitting callbacks and cancels the running ones. Their holds remain trusted.
func (x *Callbacks) Close() {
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
		g.hold.Notify(base.ErrHandedOver)
	}
}

// Drain waits for the callbacks to return after close, until the timeout passes or ctx ends.
func (x *Callbacks) Drain(ctx context.Context, timeout time.Duration) {
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-x.idle:
	case <-t.C:
	case <-ctx.Done():
	}
}

// EnterCallback admits a callback under the grant, unless the node is shutting down.
func (g *Grant) EnterCallback() (leave func(), ok bool) {
	callbacks := g.session.callbacks
	return func() { callbacks.Leave(g) }, callbacks.Enter(g)
}
