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

// maxRenewalPause limits the pause between two renewals of an epoch.
const maxRenewalPause = 2 * time.Second

// epochs separates the successive runs of a key under one hold, without a lock for each key.
//
// An epoch is one grant of a shared lock. A run gets the token of the epoch in which it begins, and
// the current epoch guards the writes of all runs. Between two runs of a key, the holder acquires a
// new epoch and releases the earlier epochs. The second run thus has a larger token, and replicas
// refuse a write of the first run that is still on its way. All restarts that wait share that
// renewal.
type epochs struct {
	current   atomic.Pointer[node.Lock] // nil until a task starts
	settled   atomic.Uint64             // the token of the newest epoch whose predecessors are released
	renewals  *syncx.SharedCall[node.Token]
	notBefore time.Time // the earliest start of the next renewal; used only within a renewal
}

// epochToken returns the token for a run that begins now. It fails only if the holder stops.
func (h *holder) epochToken() (node.Token, error) {
	if token := h.epochs.settled.Load(); token != 0 {
		return node.Token(token), nil
	}
	return h.epochSince(0)
}

// epochSince waits for a renewal that began after a mark of h.epochs.renewals. It fails only if the
// holder stops.
func (h *holder) epochSince(mark uint64) (node.Token, error) {
	return h.epochs.renewals.DoSince(h.active, mark, func() (node.Token, error) {
		// A renewal can fence the writes of other keys, which are then repeated. The pause gives those
		// writes time to commit, however many tasks keep failing.
		syncx.Sleep(h.active, time.Until(h.epochs.notBefore))
		began := time.Now()
		err := h.runner.retry(h.active, "get a token", h.renewEpoch)
		h.epochs.notBefore = time.Now().Add(min(2*time.Since(began), maxRenewalPause))
		return node.Token(h.epochs.settled.Load()), err
	})
}

func (h *holder) renewEpoch(ctx context.Context) error {
	name := fmt.Sprintf("%s%020d", keyspace.TaskEpochs(h.runner.name), h.hold.Token())
	// The guards keep the token below that of the next holder.
	next, err := h.guarded().RLock(ctx, name, nil)
	if err != nil {
		return err
	}
	last := h.epochs.current.Swap(next)
	context.AfterFunc(next.Context(context.Background()), func() { // Runs once, when the epoch ends.
		if h.epochs.current.Load() == next {
			h.lose()
		}
	})
	released := last != nil && last.Unlock(ctx) == nil
	if !released || uint64(last.Token()) != h.epochs.settled.Load() {
		if err := releaseEarlier(ctx, h.mirror.shard, name, next.Token()); err != nil {
			return err
		}
	}
	h.epochs.settled.Store(uint64(next.Token()))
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
