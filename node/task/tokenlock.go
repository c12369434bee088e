package task

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// maxRenewalPause limits the pause between two renewals of a token lock.
const maxRenewalPause = 2 * time.Second

// A tokenLock separates the successive runs of a key under one hold, without a lock for each key.
//
// The holder acquires one shared lock again and again. A run gets the token of the grant under which
// it begins, and the current grant guards the writes of all runs. Between two runs of a key, the holder
// acquires a new grant and releases the earlier grants. The second run thus has a larger token, and
// replicas refuse a write of the first run that is still on its way. All restarts that wait share that
// renewal.
type tokenLock struct {
	current   atomic.Pointer[node.Lock] // nil until a task starts
	settled   atomic.Uint64             // the token of the newest grant whose predecessors are released
	renewals  *syncx.SharedCall[node.Token]
	notBefore time.Time // the earliest start of the next renewal; used only within a renewal
}

// currentToken returns the token for a run that begins now. It fails only if the holder stops.
func (h *holder) currentToken() (node.Token, error) {
	if token := h.tokens.settled.Load(); token != 0 {
		return node.Token(token), nil
	}
	return h.tokenSince(0)
}

// tokenSince waits for a renewal that began after a mark of h.tokens.renewals. It fails only if the
// holder stops.
func (h *holder) tokenSince(mark uint64) (node.Token, error) {
	return h.tokens.renewals.DoSince(h.active, mark, func() (node.Token, error) {
		// A renewal can fence the writes of other keys, which are then repeated. The pause gives those
		// writes time to commit, however many tasks keep failing.
		syncx.Sleep(h.active, time.Until(h.tokens.notBefore))
		began := time.Now()
		err := h.runner.retry(h.active, "get a token", h.renewToken)
		h.tokens.notBefore = time.Now().Add(min(2*time.Since(began), maxRenewalPause))
		return node.Token(h.tokens.settled.Load()), err
	})
}

func (h *holder) renewToken(ctx context.Context) error {
	name := fmt.Sprintf("%s%020d", keyspace.TaskTokenLocks(h.runner.name), h.hold.Token())
	// The guards keep the token below that of the next holder.
	next, err := h.guarded().RLock(ctx, name, nil)
	if err != nil {
		return err
	}
	last := h.tokens.current.Swap(next)
	context.AfterFunc(next.Context(context.Background()), func() { // Runs once, when the grant ends.
		if h.tokens.current.Load() == next {
			h.lose()
		}
	})
	released := last != nil && last.Unlock(ctx) == nil
	if !released || uint64(last.Token()) != h.tokens.settled.Load() {
		if err := releaseEarlier(ctx, h.mirror.shard, name, next.Token()); err != nil {
			return err
		}
	}
	h.tokens.settled.Store(uint64(next.Token()))
	return nil
}

// releaseEarlier ends the grants of a lock that are older than token. A failed renewal can leave such
// a grant, and so can an earlier holder that had the same hold.
func releaseEarlier(ctx context.Context, shard *node.Shard, name string, token node.Token) error {
	holders, err := holdersOf(ctx, shard, name)
	if err != nil {
		return err
	}
	for _, earlier := range holders {
		if earlier.Token >= token {
			continue
		}
		if err := shard.ForceRelease(ctx, name, earlier.Token); err != nil && !errors.Is(err, node.ErrNotHeld) {
			return err
		}
	}
	return context.Cause(ctx)
}
