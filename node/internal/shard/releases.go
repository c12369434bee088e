package shard

import (
	"context"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// releases lets concurrent handovers transfer their leaderships together. An election blocks a Raft
// worker for a sync on every voter, so elections that start one after another delay each other. The
// zero value is ready to use.
type releases struct {
	mu      sync.Mutex // guards the fields below
	pending int
	done    chan struct{} // closed when pending drops to zero
}

// run calls release, and then waits for the other releases in progress. It waits at most as long as
// release took.
func (r *releases) run(ctx context.Context, release func()) {
	r.mu.Lock()
	r.pending++
	if r.pending == 1 {
		r.done = make(chan struct{})
	}
	done := r.done
	r.mu.Unlock()

	began := time.Now()
	release()

	r.mu.Lock()
	r.pending--
	if r.pending == 0 {
		close(done)
	}
	r.mu.Unlock()
	syncx.SleepOrWake(ctx, done, time.Since(began))
}
