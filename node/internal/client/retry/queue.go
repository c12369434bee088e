package retry

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Queue paces the retries for the destinations that K names. It keeps state only for destinations
// that requests are waiting for. The zero value is ready and refuses nothing. A Queue is safe for
// concurrent use.
type Queue[K comparable] struct {
	// MaxEach and MaxTotal limit the requests that wait for one destination and for all of them.
	// Zero means no limit. They must not change after the first use.
	MaxEach, MaxTotal int

	failing atomic.Int64 // len(lines), for readers without the mutex

	mu      sync.Mutex // guards the fields below, and each line's members and counted
	lines   map[K]*line
	counted int // requests that count toward MaxTotal
}

// A Request is one request's place in a Queue. It is not safe for concurrent use.
type Request[K comparable] struct {
	// Exempt makes Wait ignore the limits, for a request that must not be refused.
	Exempt bool

	queue   *Queue[K]
	to      K
	line    *line // nil until the first Wait
	counted bool
}

// Begin returns a request for a destination. It neither blocks nor allocates. The caller must call
// End or Accepted.
func (q *Queue[K]) Begin(to K) Request[K] { return Request[K]{queue: q, to: to} }

// Waiting returns the number of requests that count toward MaxTotal.
func (q *Queue[K]) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.counted
}

// Wait records that an attempt failed, and blocks until the next attempt may start: for pause, which
// is the request's own backoff, and then until its turn. A pause of zero follows a redirection, so it
// records nothing and returns at once.
//
// Closing changed, which may be nil, ends the pause and sends one probe early. Wait returns the cause
// of ctx, or ErrOverloaded if too many requests wait. A request that has waited before keeps its place.
func (r *Request[K]) Wait(ctx context.Context, pause time.Duration, changed <-chan struct{}) error {
	if pause <= 0 || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if r.line == nil {
		if err := r.join(); err != nil {
			return err
		}
	}
	r.line.failed(int(r.queue.failing.Load()))
	if syncx.SleepOrWake(ctx, changed, pause) {
		r.line.awaitTurn(ctx, changed)
	}
	return context.Cause(ctx)
}

// Accepted records that the destination has accepted an attempt, first or not, and ends the request.
// While no request waits, it costs one atomic load.
func (r *Request[K]) Accepted() {
	q := r.queue
	if q.failing.Load() == 0 {
		return
	}
	q.mu.Lock()
	l := q.lines[r.to]
	q.mu.Unlock()
	if l != nil {
		l.accepted()
	}
	r.End()
}

// End gives up the request's place. It may be called more than once.
func (r *Request[K]) End() {
	if r.line == nil {
		return
	}
	q, l := r.queue, r.line
	r.line = nil
	q.mu.Lock()
	defer q.mu.Unlock()
	if r.counted {
		q.counted--
		l.counted--
	}
	l.members--
	if l.members == 0 {
		delete(q.lines, r.to)
		q.failing.Add(-1)
	}
}

func (r *Request[K]) join() error {
	q := r.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.lines[r.to]
	switch {
	case r.Exempt:
	case q.MaxEach > 0 && l != nil && l.counted >= q.MaxEach:
		return tooMany(q.MaxEach, "the same owner")
	case q.MaxTotal > 0 && q.counted >= q.MaxTotal:
		return tooMany(q.MaxTotal, "an owner")
	}
	if l == nil {
		if q.lines == nil {
			q.lines = map[K]*line{}
		}
		l = newLine()
		q.lines[r.to] = l
		q.failing.Add(1)
	}
	l.members++
	r.line, r.counted = l, !r.Exempt
	if r.counted {
		q.counted++
		l.counted++
	}
	return nil
}

func tooMany(limit int, awaited string) error {
	return fmt.Errorf("%w: this node has reached its limit of %d requests that wait for %s", base.ErrOverloaded, limit, awaited)
}
