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

// A Token is a fencing token. Within a shard, every grant of any kind has a larger token than all
// earlier grants, across restarts, failovers and replica moves. A token is below 2^63, so it fits
// into a signed 64-bit column.
//
// Pass the token to the protected resource with every write, and have the resource reject any token
// smaller than the largest that it has seen. Only that check keeps out a holder that was paused.
// Package node/fence implements the check and documents the holds for which it is not suitable.
type Token = fsm.Token

// A Hold is something that is held in a shard: a [*Lock], [*Permit], [*Leadership], [*Run],
// [*Session] or [Ownership].
type Hold interface {
	// Token returns the fencing token of the hold, or 0 for a zero value.
	Token() Token
	// Check returns nil while the hold is trusted, [ErrLost] after it was lost, and [ErrNotHeld]
	// after it was released. It uses no network and costs one atomic load and one clock read. After
	// the machine wakes from a suspend, the result may be wrong for up to 50 ms.
	//
	// There is always a window between a check and an effect outside oarlock. Only a fencing token
	// closes it.
	Check() error
	// Done returns a channel that is closed when the hold is lost, handed over or released. It is
	// closed no later than the moment at which the cluster may grant the hold to another holder,
	// and that depends on the local clock alone. A loss is final.
	Done() <-chan struct{}
	// Context returns a context that ends with parent or with the hold. If the hold ends it, its
	// cause is [ErrLost], [ErrHandedOver] or [ErrNotHeld].
	//
	// The hold retains the context until it ends. When you call Context for each piece of work
	// under a long-lived hold, either pass the same parent, which returns the same context, or pass
	// a parent that you cancel.
	Context(parent context.Context) context.Context
}

// States of a hold.
const (
	holdNone     int32 = iota // the zero value: never held
	holdHeld                  // trusted while its lease is valid
	holdLost                  // lost permanently
	holdReleased              // released by its holder
)

// hold is the state that all kinds of holds share. The zero value is not held.
type hold struct {
	token Token
	clock env.Clock
	lease *owner.Lease
	// until is the time from which the hold is not trusted, regardless of the lease, or 0 for no
	// such limit. It is set before the hold is shared.
	until time.Duration
	state atomic.Int32

	mu    sync.Mutex    // guards the fields below
	done  chan struct{} // nil until first needed
	cause error         // why the hold ended; done is closed after this is set
	ctxs  map[heldFor]heldCtx
}

func (h *hold) init(clock env.Clock, token Token, lease *owner.Lease) {
	h.clock, h.token, h.lease = clock, token, lease
	h.state.Store(holdHeld)
}

// check implements Hold.Check, using the fast clock.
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

// strict checks the hold using the strict clock.
func (h *hold) strict() error {
	if err := h.check(); err != nil {
		return err
	}
	if !h.trusted(h.clock.Now()) {
		return ErrLost
	}
	return nil
}

// trusted reports whether the lease and the hold's own deadline are both valid at now.
func (h *hold) trusted(now time.Duration) bool {
	return h.lease.Good(now) && (h.until == 0 || now < h.until)
}

// goesOn reports whether the hold has been held and its end has not been signalled to waiters.
func (h *hold) goesOn() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state.Load() != holdNone && h.cause == nil
}

// channel implements Hold.Done.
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

// heldFor is the cache key for such a context: the parent and its Done channel. The channel is
// included because some frameworks reuse a context object for the next request.
type heldFor struct {
	context.Context
	done <-chan struct{}
}

// context implements Hold.Context. The caller has no way to cancel the result, so it is cached by
// parent. Otherwise a leader that asks for a context for each piece of work would accumulate them
// for weeks.
func (h *hold) context(parent context.Context) context.Context {
	h.channel()
	if !reflect.ValueOf(parent).Comparable() {
		parent = &struct{ context.Context }{parent}
	}
	// Call Done outside the mutex, because parent may be of any type.
	of := heldFor{parent, parent.Done()}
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
		if ok { // Another caller was faster.
			return known.Context
		}
		return ctx
	}
	context.AfterFunc(ctx, func() { // This runs once, when parent or the hold ends.
		cancel(nil)
		h.mu.Lock()
		delete(h.ctxs, of)
		h.mu.Unlock()
	})
	return ctx
}

// end marks the hold as lost, unless it was released, and notifies its waiters. It reports whether
// the hold was held.
func (h *hold) end(cause error) bool {
	held := h.state.CompareAndSwap(holdHeld, holdLost)
	h.leave(cause)
	return held
}

// release marks the hold as released. It reports whether the hold was held, in which case the
// caller is responsible for sending the release.
func (h *hold) release() bool {
	ok := h.state.CompareAndSwap(holdHeld, holdReleased)
	h.leave(ErrNotHeld)
	return ok
}

// leave notifies waiters that the hold is ending with the given cause, while checks continue to
// follow the lease. The contexts are cancelled first, so a goroutine that sees Done closed also
// finds them ended.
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
