package task

import (
	"context"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// claims has the incoming keys that are ready to move. One goroutine claims them in batches. Each claim
// pauses its key, and the pauses would lengthen each other if thousands began at once. A batch comes from
// few shards, so that the releases and grants of its locks share log entries too.
type claims struct {
	wake chan struct{}

	mu    sync.Mutex                   // guards ready
	ready []map[*incomingMove]struct{} // by shard, from 0
}

func newClaims(shards int) *claims {
	c := &claims{wake: make(chan struct{}, 1)}
	for range shards {
		c.ready = append(c.ready, map[*incomingMove]struct{}{})
	}
	return c
}

// add offers a move for the next batches, until remove is called.
func (c *claims) add(m *incomingMove) (remove func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	moves := c.ready[groupOf(m.key, len(c.ready))]
	moves[m] = struct{}{}
	syncx.Wake(c.wake)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(moves, m)
	}
}

// claim makes this node the holder of a prepared key once the key has a place to start, unless the move
// is called off. The former holder serves until then.
func (w *worker) claim(ctx context.Context, m *incomingMove) {
	if w.starting == nil {
		w.awaitClaim(ctx, m)
		return
	}
	// The wait for a place is needless once the planner has assigned the key directly, as after a crash.
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	w.background.Go(func() { // Stops when claim returns.
		_ = syncx.Await(waiting, m.claimed.Done())
		stop()
	})
	if w.awaitHolder(waiting, m.key) != nil || w.incoming.reserving.acquire(waiting) != nil {
		return
	}
	defer w.incoming.reserving.release()
	cancel, err := w.starting.reserve(waiting, &m.reservation, w.rt.Allow(reserveTime))
	if err != nil {
		return
	}
	defer cancel()
	w.awaitClaim(ctx, m)
	// Further moves wait even after the reservation has expired. Keys that stop slowly would otherwise
	// all stop, and then queue for a place.
	if !w.nodeTasks.IsPaused(w.name, m.key) {
		syncx.SleepOrWake(ctx, m.reservation.settled.Done(), w.n.DrainTimeout())
	}
}

// awaitHolder waits until this node follows the shard of a key. A move that cannot be claimed would
// otherwise keep the moves of other shards from their places.
func (w *worker) awaitHolder(ctx context.Context, key string) error {
	defer w.stalls.claim.begin(ctx)()
	for {
		changed := w.holdersChanged.Next()
		if w.holderOf(key) != nil {
			return nil
		}
		if err := syncx.Await(ctx, changed); err != nil {
			return err
		}
	}
}

func (w *worker) awaitClaim(ctx context.Context, m *incomingMove) {
	defer w.stalls.claim.begin(ctx)()
	defer w.claims.add(m)()
	_ = syncx.Await(ctx, m.claimed.Done())
}

// storeClaims claims the keys that are ready, until ctx ends.
func (w *worker) storeClaims(ctx context.Context) {
	for ctx.Err() == nil {
		_ = w.retry(ctx, "claim keys", func(ctx context.Context) error {
			holdersChanged, planChanged := w.holdersChanged.Next(), w.plan.changed.Next()
			if batch := w.nextClaims(); len(batch) > 0 {
				return w.plan.reassign(ctx, w.store.PlanShard(), batch)
			}
			select {
			case <-w.claims.wake:
			case <-holdersChanged:
			case <-planChanged:
			case <-ctx.Done():
			}
			return nil
		})
	}
}

// nextClaims returns a batch of the keys that are ready, and whose shards this node follows.
func (w *worker) nextClaims() (batch []reassignment) {
	if w.member.Leaving() {
		return nil
	}
	w.claims.mu.Lock()
	defer w.claims.mu.Unlock()
	self := w.n.ID()
	for _, moves := range w.claims.ready {
		for m := range moves {
			if len(batch) == maxReassignments || w.holderOf(m.key) == nil {
				break
			}
			stored := w.plan.assignment(m.key)
			// A move that was called off can linger beside the key's next move.
			repeated := slices.ContainsFunc(batch, func(r reassignment) bool { return r.key == m.key })
			if stored.Next == self && !repeated {
				batch = append(batch, reassignment{m.key, stored.revision, taskstore.Assignment{Holder: self}})
			}
		}
	}
	return batch
}
