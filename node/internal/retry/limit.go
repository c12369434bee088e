package retry

import (
	"context"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base"
)

// A Limit bounds the attempts that a peer has not yet accepted. Without it, a backlog makes every
// attempt so slow that it times out and is repeated. A Limit is safe for concurrent use.
type Limit struct {
	slots      chan struct{}
	waiting    base.Quota
	maxWaiting int
}

// NewLimit returns a limit on attempts, for which at most maxWaiting further requests wait.
func NewLimit(attempts, maxWaiting int) *Limit {
	return &Limit{slots: make(chan struct{}, attempts), maxWaiting: maxWaiting}
}

// Acquire blocks until an attempt may start. The caller must call release when the attempt has been
// accepted or has failed, and may call it again from any goroutine. Acquire returns the cause of
// ctx, or ErrOverloaded if too many requests wait.
func (l *Limit) Acquire(ctx context.Context) (release func(), err error) {
	select {
	case l.slots <- struct{}{}:
	default:
		if !l.waiting.Take(1, l.maxWaiting) {
			return nil, tooMany(l.maxWaiting, "the same peer")
		}
		defer l.waiting.Return(1)
		select {
		case l.slots <- struct{}{}:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return sync.OnceFunc(func() { <-l.slots }), nil
}
