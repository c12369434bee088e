package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// New is like [Open], but returns at once, so a service can register its routes and serve before the
// cluster has a quorum. The set opens in the background, for as long as that takes.
//
// Until then, the set behaves as in any other outage. Its calls wait until their deadline, or for
// Config.RequestTimeout, and return node.ErrNoQuorum. Its requests wait and then get 503. [Set.Run] and
// [Set.Sync] keep waiting. The only error of New is node.ErrInvalid, for a bad argument.
func New[T any](n *node.Node, name string, opts *Options) (*Set[T], error) {
	o := *cmp.Or(opts, &Options{})
	if err := validate(n, name, o); err != nil {
		return nil, fmt.Errorf("new task set %.200q: %w", name, err)
	}
	s := newHandle[T](localOf(n, name), o)
	s.local.rt.Tasks.Go(func() { s.local.keepOpening(o.definition()) }) // Stops with the node at the latest.
	return s, nil
}

// keepOpening does the work of Open until it succeeds or the node stops.
func (s *localSet) keepOpening(d taskstore.Definition) {
	ctx := s.rt.Ctx
	for pause := base.CallbackBackoff(0); ; {
		began := time.Now()
		borrowed, err := define(ctx, s.n, s.name, d)
		if err == nil {
			openLocal(s.n, s.name).borrow(borrowed)
			return
		}
		if ctx.Err() != nil || errors.Is(err, node.ErrClosed) {
			return
		}
		s.log.Warn("cannot open a task set", "err", err) // This is no outage, because define waits for those.
		syncx.Sleep(ctx, pause.Next(began))
	}
}

// awaitOpen waits for a set from New as a call waits for a quorum.
func (s *localSet) awaitOpen(ctx context.Context) error {
	select {
	case <-s.opened.Done():
		return nil
	default:
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.n.RequestTimeout())
		defer cancel()
	}
	select {
	case <-s.opened.Done():
		return nil
	case <-s.rt.Ctx.Done():
		return s.rt.ClosedErr()
	case <-ctx.Done():
		return base.ContextError(ctx, "wait for the set to open", false)
	}
}
