package node

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/owner"
)

// A Token is a fencing number: within a shard every grant of any kind carries a larger one than all before it, through restarts,
// failovers and moves. It is below 2^63, so it fits a signed column. Give it to the resource with each write, and let the
// resource refuse smaller ones than it has seen: only that keeps a paused holder out. Package node/fence does so, and says which holds that is not for.
type Token = fsm.Token

// A Hold is something held in a shard: a *Lock, *Permit, *Leadership, *Run, *Session or Ownership.
type Hold interface {
	// Token is the fencing token of this grant, 0 for a zero value.
	Token() Token
	// Check is nil while the hold is trusted, else ErrLost, or ErrNotHeld after a release. It asks nobody: one atomic load and one
	// clock read. Right after the machine wakes from a suspend it may be wrong for up to 50 ms. Between a check and an effect outside oarlock there is always a window; only a token closes it.
	Check() error
	// Done is closed when the hold is lost, handed over or released, at the latest when the cluster may grant it to another, by
	// the local clock alone. Lost is final.
	Done() <-chan struct{}
	// Context returns a context that ends with parent or with the hold; then its cause is ErrLost, ErrHandedOver or ErrNotHeld. It is kept until then: for each piece of a long
	// hold's work give the same parent, which gets the same context, or one that you cancel.
	Context(parent context.Context) context.Context
}

// States of a hold.
const (
	holdNone     int32 = iota // the zero value: never held
	holdHeld                  // trusted while its lease is good
	holdLost                  // for ever
	holdReleased              // by its holder
)

// hold is the part that all holds share. The zero hold is not held.
type hold struct {
	token Token
	clock env.Clock
	lease *owner.Lease
	until time.Duration // not trusted from then on, whatever the lease; 0: no such bound. Set before the hold is shared
	state atomic.Int32

	mu    sync.Mutex    // guards the fields below
	done  chan struct{} // nil until somebody asks for it
	cause error         // of the end; done is closed then
	ctxs  map[heldFor]heldCtx
}

func (h *hold) init(clock env.Clock, token Token, lease *owner.Lease) {
	h.clock, h.token, h.lease = clock, token, lease
	h.state.Store(holdHeld)
}

// check is what Hold.Check promises, by the fast clock.
func (h *hold) check() error {
	switch h.state.Load() {
	case holdHeld:
		if h.trusted(h.clock.Fast()) {
			return nil
		}
		return ErrLost
	case holdLost:
		return ErrLost
	default:
		return ErrNotHeld
	}
}

// strict is check by the strict clock.
func (h *hold) strict() error {
	if err := h.check(); err != nil {
		return err
	}
	if !h.trusted(h.clock.Now()) {
		return ErrLost
	}
	return nil
}

// trusted says whether the time allows it at now.
func (h *hold) trusted(now time.Duration) bool {
	return h.lease.Good(now) && (h.until == 0 || now < h.until)
}

// goesOn says that nobody who waits for the end of the hold was told of it.
func (h *hold) goesOn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state.Load() != holdNone && h.cause == nil
}

// channel is what Hold.Done promises.
func (h *hold) channel() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.done != nil {
		return h.done
	}
	h.done = make(chan struct{})
	if h.state.Load() == holdNone {
		h.cause = ErrNotHeld
	}
	if h.cause != nil {
		close(h.done)
	}
	return h.done
}

// heldCtx is a context that ends with a hold.
type heldCtx struct {
	context.Context
	cancel context.CancelCauseFunc
}

// heldFor is the parent of such a context, and what ends it: some frameworks use one again for the next request.
type heldFor struct {
	context.Context
	done <-chan struct{}
}

// context is what Hold.Context promises. Nobody but the hold can end what it returns, so the same parent gets the same: a leader may ask for one for each piece of work, for weeks.
func (h *hold) context(parent context.Context) context.Context {
	h.channel()
	if !reflect.ValueOf(parent).Comparable() {
		parent = &struct{ context.Context }{parent}
	}
	of := heldFor{parent, parent.Done()} // not under the mutex: parent may be of any type
	h.mu.Lock()
	known, ok := h.ctxs[of]
	h.mu.Unlock()
	if ok {
		return known.Context
	}
	ctx, cancel := context.WithCancelCause(parent)
	h.mu.Lock()
	known, ok = h.ctxs[of]
	cause := h.cause
	if !ok && cause == nil {
		if h.ctxs == nil {
			h.ctxs = map[heldFor]heldCtx{}
		}
		h.ctxs[of] = heldCtx{ctx, cancel}
	}
	h.mu.Unlock()
	if ok || cause != nil {
		cancel(cause)
		if ok { // another caller was faster
			return known.Context
		}
		return ctx
	}
	context.AfterFunc(ctx, func() { // runs once, when parent or the hold ends
		cancel(nil)
		h.mu.Lock()
		delete(h.ctxs, of)
		h.mu.Unlock()
	})
	return ctx
}

// end makes the hold lost, unless it was released, and tells those who wait. It says whether it was held.
func (h *hold) end(cause error) bool {
	held := h.state.CompareAndSwap(holdHeld, holdLost)
	h.leave(cause)
	return held
}

// release makes the hold released. It says whether it was held, and so is the caller's to release.
func (h *hold) release() bool {
	ok := h.state.CompareAndSwap(holdHeld, holdReleased)
	h.leave(ErrNotHeld)
	return ok
}

// leave tells those who wait that the hold ends for the cause, while checks still go by the lease. Whoever sees Done closed finds the
// contexts ended.
func (h *hold) leave(cause error) {
	h.mu.Lock()
	if h.state.Load() == holdNone || h.cause != nil {
		h.mu.Unlock()
		return
	}
	h.cause = cause
	done, ctxs := h.done, h.ctxs
	h.ctxs = nil
	h.mu.Unlock()
	for _, c := range ctxs {
		c.cancel(cause)
	}
	if done != nil {
		close(done)
	}
}
