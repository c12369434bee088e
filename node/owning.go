package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// callbacks counts the callbacks that are running under an ownership.
type callbacks struct {
	all *atomic.Int64 // the shard's callbacks under this and earlier ownerships

	mu     sync.Mutex // guards the fields below
	n      int
	closed bool
	idle   chan struct{} // closed once no callback runs and no more are admitted
}

func (c *callbacks) enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.n++
	c.all.Add(1)
	return true
}

func (c *callbacks) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n--
	c.all.Add(-1)
	if c.closed && c.n == 0 {
		close(c.idle)
	}
}

// close admits no more callbacks. It returns a channel that is closed once none is running.
func (c *callbacks) close() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.closed = true
		if c.n == 0 {
			close(c.idle)
		}
	}
	return c.idle
}

// owning tracks the running Own calls and broadcasts changes of owner.
type owning struct {
	moved    change // fires when any shard's owner changes
	unsteady unsteady

	mu     sync.Mutex // guards the fields below
	calls  map[*ownCall]struct{}
	ending map[*ownCall]struct{} // calls that start nothing new and wait for their last callbacks
}

func (w *owning) init() {
	w.calls, w.ending = map[*ownCall]struct{}{}, map[*ownCall]struct{}{}
}

func (w *owning) register(c *ownCall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls[c] = struct{}{}
}

// unregister records that c is ending. Its remaining callbacks still count until the last one has
// returned.
func (w *owning) unregister(c *ownCall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.calls, c)
	w.ending[c] = struct{}{}
}

// forget records that the last callback of c has returned.
func (w *owning) forget(c *ownCall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.ending, c)
}

// all returns the running Own calls.
func (w *owning) all() []*ownCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.calls))
}

// withEnding returns the running Own calls and those that are waiting for their last callbacks.
func (w *owning) withEnding() []*ownCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(w.calls)), maps.Keys(w.ending))
}

// room reports whether any Own call is running, and returns the smallest number of free slots among
// the calls. A result of -1 means no limit.
func (w *owning) room() (runs bool, room int) {
	room = -1
	calls := w.all()
	for _, c := range calls {
		if n, limited := c.room(); limited && (room < 0 || n < room) {
			room = n
		}
	}
	if len(calls) == 0 {
		return false, 0
	}
	return true, room
}

// waits reports whether this node owns the shard and some Own call has no slot for it.
func (w *owning) waits(g *group) bool {
	return slices.ContainsFunc(w.all(), func(c *ownCall) bool { return c.waits(g) })
}

// lingers reports whether a callback for the shard has outlived an earlier ownership but is still
// within DrainTimeout.
func (w *owning) lingers(g *group) bool {
	return slices.ContainsFunc(w.withEnding(), func(c *ownCall) bool { return c.lingers(g) })
}

// runs reports whether a callback of Own for the shard is still running, under any ownership.
func (w *owning) runs(g *group) bool {
	return slices.ContainsFunc(w.withEnding(), func(c *ownCall) bool { return c.runs(g) })
}

// gained announces a new ownership of this node and starts the callbacks for it.
func (w *owning) gained(o *ownership) {
	w.changed()
	if o.l.g.id == 0 {
		return
	}
	for _, c := range w.all() {
		c.kick(o.l.g)
	}
}

// changed announces that a shard's owner may have changed. It may be called from an apply worker.
func (w *owning) changed() { w.moved.change() }

// next returns a channel that is closed at the next change of owner.
func (w *owning) next() <-chan struct{} { return w.moved.next() }

// drain admits no more callbacks under o and waits up to d for the running ones. It reports whether
// all of them returned.
func (w *owning) drain(ctx context.Context, o *ownership, d time.Duration) bool {
	idle := o.calls.close()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-idle:
		return true
	default:
	}
	select {
	case <-idle:
		return true
	case <-t.C:
	case <-o.done:
	case <-ctx.Done():
	}
	return false
}
