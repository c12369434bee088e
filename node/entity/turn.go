package entity

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
)

var (
	errQueued      = errors.New("earlier calls to the entity are still running")
	errInterrupted = errors.New("the handler was interrupted")
)

// A step runs while no other step runs for its key. It returns its change, which may be nil.
type step func(*activation) (change, error)

// execute runs a step, and waits until everything that the step saw or changed has committed. After
// an error other than node.ErrUnknown, the step's change will never commit.
func (t *tenure) execute(ctx context.Context, key string, requestBytes int, run step) error {
	users := 1 + requestBytes/bytesPerUser
	c, err := t.cache.acquire(key, users)
	if err != nil {
		return err
	}
	defer t.cache.release(c, users)
	b, changed, err := t.takeTurn(ctx, c, run)
	if err != nil {
		return err
	}
	select {
	case <-b.done:
		err = b.err
	case <-ctx.Done():
		err = fmt.Errorf("%w: the entity's shard has not answered", node.ErrUnknown)
	}
	if err != nil && !changed { // The outcome of another call's write is not this call's outcome.
		return errors.New("the entity's state could not be confirmed at its shard")
	}
	return err
}

func (t *tenure) takeTurn(ctx context.Context, c *cell, run step) (b *batch, changed bool, err error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-t.draining: // A handover waits for one handler of each key, and not for its queue.
		return nil, false, errMoving
	case <-ctx.Done():
		return nil, false, errQueued
	}
	if t.hold.Check() != nil {
		return nil, false, errMoving
	}
	a, err := t.activate(ctx, c)
	if err != nil {
		return nil, false, err
	}
	apply, err := run(a)
	if err != nil {
		return nil, false, err
	}
	b, err = a.join(apply)
	return b, apply != nil, err
}

// invoke runs a handler, and turns a panic into an error.
func (t *tenure) invoke(ctx context.Context, h handler, inv *invocation) (result []byte, err error) {
	l := &link{inv: inv, draining: t.draining}
	defer func() {
		l.returned.Store(true)
		if value := recover(); value != nil {
			t.log.Error("recovered from a panic in an entity's handler", "key", inv.key, "panic", fmt.Sprint(value), "stack", string(debug.Stack()))
			if err = fmt.Errorf("%w: %v", call.ErrPanic, value); !inv.started {
				err = fmt.Errorf("%w: a panic during decoding: %v", node.ErrBadValue, value)
			}
		}
	}()
	if result, err = h(context.WithValue(ctx, linkKey{}, l), inv, inv.request.GetBody()); err != nil {
		_, _ = err.Error(), errors.Is(err, errInterrupted) // The methods of a typed nil must panic here, if at all.
	}
	return result, err
}

// interrupted reports whether a handler's error is no answer, because a cancellation or a handover
// has cut the handler short.
func (t *tenure) interrupted(ctx context.Context, err error) bool {
	if err == nil {
		return false
	}
	deadline, ok := ctx.Deadline() // A socket's deadline can pass just before the context's timer fires.
	return ctx.Err() != nil || ok && time.Until(deadline) <= 0 || t.hold.Check() != nil || errors.Is(err, call.ErrDraining)
}
