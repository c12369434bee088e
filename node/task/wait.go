package task

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// retryInterval is the pause after a failed call to the cluster.
const retryInterval = 200 * time.Millisecond

// retry repeats a step until it succeeds, and otherwise returns the cause of ctx. The node reports an
// outage itself, so the errors are logged only for debugging.
func (s *localSet) retry(ctx context.Context, what string, step func(context.Context) error) error {
	for ctx.Err() == nil {
		err := step(ctx)
		if err == nil {
			return nil
		}
		if syncx.Sleep(ctx, syncx.Jitter(retryInterval)) {
			s.log.Debug("a step of a task set failed, and is repeated", "step", what, "err", err)
		}
	}
	return context.Cause(ctx)
}

// A limit is a semaphore that serves its waiters in order. A nil limit admits everything.
type limit chan struct{}

// newLimit returns a limit with that many places. Zero means no limit.
func newLimit(places int) limit {
	if places == 0 {
		return nil
	}
	return make(limit, places)
}

func (l limit) acquire(ctx context.Context) error {
	if l == nil {
		return nil
	}
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l limit) tryAcquire() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return l == nil
	}
}

func (l limit) release() {
	if l != nil {
		<-l
	}
}
