package nodetest

import (
	"context"
	"errors"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oarlock/oarlock/node"
)

// Lock calls Shard.Lock, records the outcome and tracks the lock; see Cluster.Track. Release the
// lock with History.Unlock, or let it be lost.
func (h *History) Lock(ctx context.Context, s *node.Shard, name string, o *node.LockOptions) (*node.Lock, error) {
	return h.lock(ctx, s, name, func() (*node.Lock, error) { return s.Lock(ctx, name, o) })
}

// TryLock is like Lock, but calls Shard.TryLock.
func (h *History) TryLock(ctx context.Context, s *node.Shard, name string, o *node.LockOptions) (*node.Lock, error) {
	return h.lock(ctx, s, name, func() (*node.Lock, error) { return s.TryLock(ctx, name, o) })
}

func (h *History) lock(ctx context.Context, s *node.Shard, name string, take func() (*node.Lock, error)) (*node.Lock, error) {
	called, at := time.Now(), place{s.ID(), name}
	returned := h.c.checks.byDeadline(ctx, "lock")
	l, err := take()
	returned()
	if err != nil {
		// The library or the end of the session undoes any partial effect.
		if isUndocumented(ctx, err) {
			h.c.checks.failf("lock failed with an error of no documented kind: %v", err)
		}
		return nil, err
	}
	if h.add(h.locks, at, h.operation(h.nextClient(), grant{token: l.Token()}, called, false)) {
		h.mu.Lock()
		h.held[holding{at, l.Token()}] = time.Now()
		h.mu.Unlock()
	}
	h.c.Track(lockName(s.ID(), name), l)
	return l, nil
}

// Unlock releases a lock that Lock or TryLock returned, and records the outcome.
func (h *History) Unlock(ctx context.Context, s *node.Shard, name string, l *node.Lock) error {
	called, at := time.Now(), place{s.ID(), name}
	returned := h.c.checks.byDeadline(ctx, "unlock")
	err := l.Unlock(ctx)
	returned()
	switch {
	case err == nil:
		op := h.operation(h.nextClient(), grant{token: l.Token(), end: true}, called, false)
		h.mu.Lock()
		if x := (holding{at, l.Token()}); !h.held[x].IsZero() { // otherwise the grant was not recorded
			h.locks[at] = append(h.locks[at], op)
			if !h.doubt[x] {
				delete(h.held, x)
			}
		}
		h.mu.Unlock()
	case isUndocumented(ctx, err):
		h.c.checks.failf("unlock failed with an error of no documented kind: %v", err)
	default:
		h.mu.Lock()
		h.doubt[holding{at, l.Token()}] = true
		h.mu.Unlock()
	}
	return err
}

// endsLocked adds an end for each hold that was not certainly unlocked. Its session or an Unlock
// with an unknown outcome may have ended it at any time after the grant, or never.
func (h *History) endsLocked() {
	for x, since := range h.held {
		op := porcupine.Operation{ClientId: h.client, Input: grant{token: x.token, end: true, maybe: true}, Call: int64(since.Sub(h.began)), Return: endless}
		h.client++
		h.locks[x.at] = append(h.locks[x.at], op)
	}
}

func (h *History) nextClient() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.client++
	return h.client
}

// isUndocumented reports whether err is neither of a documented kind nor the cause of the end of ctx.
func isUndocumented(ctx context.Context, err error) bool {
	return outcomeOf(err) == strange && (ctx.Err() == nil || !errors.Is(err, context.Cause(ctx)))
}
