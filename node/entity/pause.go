package entity

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

var errPaused = errors.New("a backup has paused the delivery of messages")

// A pause lets deliveries wait for a backup of one shard, instead of failing again and again. The
// backup relies only on the condition of each write. See keyspace.Pause.
type pause struct {
	suspected atomic.Bool
	polling   chan struct{} // has an element while one waiter polls for all
}

func (t *ownership) pause() *pause {
	p, ok := t.pauses.Load(t.shard.ID())
	if !ok {
		p, _ = t.pauses.LoadOrStore(t.shard.ID(), &pause{polling: make(chan struct{}, 1)})
	}
	return p.(*pause)
}

// awaitResume waits for the end of a known pause. It gives up when a handover is announced, and early
// enough for a reply to arrive.
func (t *ownership) awaitResume(ctx context.Context) error {
	p := t.pause()
	if !p.suspected.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(timeLeft(ctx)/2, overdueAfter))
	defer cancel()
	defer context.AfterFunc(t.steady, cancel)() // Runs at most once.
	select {
	case p.polling <- struct{}{}:
		defer func() { <-p.polling }()
	case <-ctx.Done():
		return errPaused
	}
	for p.suspected.Load() && !t.tryResume(ctx) {
		if !syncx.Sleep(ctx, retryInterval) {
			return errPaused
		}
	}
	p.suspected.Store(false)
	return nil
}

// tryResume reports whether the shard has no pause. It ends the pause of a backup that has died.
func (t *ownership) tryResume(ctx context.Context) bool {
	r, err := t.shard.Get(ctx, keyspace.Pause)
	if err != nil {
		return isAbsent(err)
	}
	for lock, err := range t.shard.Locks(ctx, keyspace.Pause) {
		if err != nil || lock.Name == keyspace.Pause {
			return false
		}
	}
	result, _ := t.shard.Txn(ctx, node.Txn{If: []node.Cond{node.ModIs(r.Key, r.Mod)}, Then: []node.Op{node.DeleteOp(r.Key)}})
	return result.Succeeded
}
