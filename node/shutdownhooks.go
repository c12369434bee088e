package node

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// shutdownHooks holds the functions that run when the node is drained or stopped.
type shutdownHooks struct {
	drainChecks        sync.Map // has a *func() error as each key
	handOver, shutdown hookSet
	lateWork           sync.Map // has a *func(context.Context) error as each key; see bridge.AwaitOnStop
}

// awaitLateWork waits for the work that outlasts the handover of its shard or partition.
func (h *shutdownHooks) awaitLateWork(ctx context.Context) error {
	var waits []func(context.Context) error
	for wait := range h.lateWork.Range {
		waits = append(waits, *wait.(*func(context.Context) error))
	}
	return new(hookSet).run(ctx, waits...)
}

// A hookSet holds functions that run once, concurrently.
type hookSet struct {
	mu   sync.Mutex // guards the fields below
	fns  map[*func(context.Context) error]struct{}
	done chan struct{} // closed when the functions have returned; nil until they begin
}

// OnShutdown registers fn to run once at the start of [Node.Shutdown], while the node still works,
// unless remove was called before. Shutdown runs all such functions concurrently, waits for them,
// and includes their errors in its own. Each must return when its context ends. [Node.Close] does
// not run them.
//
// OnShutdown returns [ErrClosed] once Shutdown has begun, and [ErrInvalid] if fn is nil.
func (n *Node) OnShutdown(fn func(context.Context) error) (remove func(), err error) {
	if fn == nil {
		return nil, fmt.Errorf("on shutdown: %w: fn is nil", ErrInvalid)
	}
	if n.rt.Ctx.Err() != nil {
		return nil, fmt.Errorf("on shutdown: %w", n.rt.ClosedErr())
	}
	remove, err = n.hooks.shutdown.add(fn)
	if err != nil {
		return nil, fmt.Errorf("on shutdown: %w", err)
	}
	return remove, nil
}

// add registers fn until remove is called. It returns ErrClosed once the functions have begun.
func (h *hookSet) add(fn func(context.Context) error) (remove func(), err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.done != nil {
		return nil, ErrClosed
	}
	if h.fns == nil {
		h.fns = map[*func(context.Context) error]struct{}{}
	}
	h.fns[&fn] = struct{}{}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.fns, &fn)
	}, nil
}

// run runs the registered functions and the given ones, or waits for the call that is running them.
func (h *hookSet) run(ctx context.Context, fns ...func(context.Context) error) error {
	h.mu.Lock()
	first := h.done == nil
	if first {
		h.done = make(chan struct{})
	}
	for fn := range h.fns {
		fns = append(fns, *fn)
	}
	done := h.done
	h.mu.Unlock()
	if !first {
		select {
		case <-done:
		case <-ctx.Done():
		}
		return nil
	}
	defer close(done)
	errs := syncx.Map(fns, func(fn func(context.Context) error) error { return base.UsableError(fn(ctx)) })
	return errors.Join(errs...)
}

// BeginWork declares that work runs under the lock until end is called, and gives that work the
// protection that the callback of [Shard.Lead] has. [Node.Shutdown] closes the lock's Done channel
// and waits for end for up to [Config.DrainTimeout]. If the work lasts longer, neither Shutdown nor
// a restart in the same process frees the lock, which is left to expire.
//
// Release the lock first, and then call end. BeginWork returns [ErrClosed] if the node is shutting
// down, and the error of Check if the lock is not held.
func (l *Lock) BeginWork() (end func(), err error) {
	if err := l.Check(); err != nil {
		return nil, fmt.Errorf("begin work: %w", err)
	}
	leave, ok := l.inner().EnterCallback()
	if !ok {
		return nil, fmt.Errorf("begin work: %w", ErrClosed)
	}
	return sync.OnceFunc(leave), nil
}
