package barrier

import (
	"context"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// A barrier is closed while closedKey exists. It is broken if holderKey, which is ephemeral, does
// not exist at the same time.
const (
	closedKey = "closed"
	holderKey = "holder"
)

// Hold closes the barrier, calls fn, and opens the barrier if fn returns nil. Calls of Hold for the
// same name take turns. fn receives a fencing token, and its context ends with ctx or if the session
// is lost. From then on nil counts as a failure, unless fn has never used that context.
//
// If fn fails or panics, or its process dies, the barrier stays closed and Wait returns ErrBroken
// until another Hold begins. Hold returns the error of fn, or an error of Shard.Lock or Shard.Put.
// After node.ErrUnknown the barrier may be open or broken.
func Hold(ctx context.Context, n *node.Node, name string, fn func(context.Context, node.Token) error) error {
	s, err := newSpace(n, "single", name)
	if fn == nil {
		err = errors.Join(err, invalid("fn", nil, "pass a function"))
	}
	if err == nil {
		err = s.inSession(ctx, func(ctx context.Context, s space, _ node.Token) error {
			return hold(ctx, s, fn)
		})
	}
	return describe("hold barrier", name, err)
}

func hold(ctx context.Context, s space, fn func(context.Context, node.Token) error) error {
	lock, err := s.shard.Lock(ctx, s.prefix, nil) // released with the session
	if err != nil {
		return err
	}
	s.shard = s.shard.Guarded(lock)
	if err := s.put(ctx, holderKey, record{}, true); err != nil {
		return err
	}
	if err := s.put(ctx, closedKey, record{}, false); err != nil {
		return err
	}
	tracked := &base.TrackedContext{Context: lock.Context(ctx)}
	if err := tracked.Result(base.UsableError(fn(tracked, lock.Token()))); err != nil {
		return err
	}
	releasing := base.InBackground(context.WithoutCancel(ctx)) // An overload must not refuse this write.
	_, err = s.shard.Delete(releasing, s.prefix+closedKey)
	return err
}

// Wait blocks while the barrier is closed. A barrier that was never held is open; to wait for work
// that may not have begun, use a Latch. Wait returns ErrBroken if the holder has failed or died.
// A waiter that dies affects nobody.
func Wait(ctx context.Context, n *node.Node, name string) error {
	s, err := newSpace(n, "single", name)
	if err == nil {
		err = s.await(ctx, func(records map[string]record) (bool, error) {
			last, closed := records[closedKey]
			if _, held := records[holderKey]; closed && !held {
				return false, fmt.Errorf("%w: its holder on node %q did not finish", ErrBroken, last.Node)
			}
			return !closed, nil
		})
	}
	return describe("wait at barrier", name, err)
}
