package admin

import (
	"context"
	"sync"
	"time"
)

// A result is reused for reuseFactor times as long as it took to compute, up to cached.maxAge.
const reuseFactor = 20

// cached shares a result that takes a request to every shard, so that the load on the cluster does
// not grow with the number of open dashboards. A cheap result is nearly always fresh.
type cached[T any] struct {
	maxAge time.Duration

	mu     sync.Mutex // guards latest
	latest *computation[T]
}

type computation[T any] struct {
	done    chan struct{} // closed once the fields below are set
	value   T
	err     error
	expires time.Time
}

// get returns a recent result, which must not be modified. Other callers may be waiting for
// compute, so it runs without the cancellation of ctx and must limit its own time.
func (c *cached[T]) get(ctx context.Context, compute func(context.Context) (T, error)) (T, error) {
	x, mine := c.join()
	if mine {
		defer close(x.done)
		began := time.Now()
		x.value, x.err = compute(context.WithoutCancel(ctx))
		if x.err == nil {
			x.expires = time.Now().Add(min(reuseFactor*time.Since(began), c.maxAge))
		}
		return x.value, x.err
	}
	select {
	case <-x.done:
		return x.value, x.err
	case <-ctx.Done():
		var zero T
		return zero, context.Cause(ctx)
	}
}

// join returns the current computation, or a new one that the caller must carry out.
func (c *cached[T]) join() (x *computation[T], mine bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.latest; x != nil {
		select {
		case <-x.done:
			if time.Now().Before(x.expires) {
				return x, false
			}
		default:
			return x, false
		}
	}
	c.latest = &computation[T]{done: make(chan struct{})}
	return c.latest, true
}

// forget makes the next call compute a new result.
func (c *cached[T]) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = nil
}
