package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Enter admits a callback of Own or Forward, unless a handover has begun to drain them. An admitted
// callback must call Leave.
func (o *Ownership) Enter() bool {
	o.local.callbacks.Add(1)
	if !o.calls.Enter() {
		o.local.callbacks.Add(-1)
		return false
	}
	return true
}

// Leave ends a callback that Enter admitted.
func (o *Ownership) Leave() {
	o.local.callbacks.Add(-1)
	o.calls.Leave()
}

// drain admits no more callbacks under o and waits up to d for the running ones. It reports whether
// all of them returned.
func (o *Ownership) drain(ctx context.Context, d time.Duration) bool {
	idle := o.calls.Close()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-idle:
		return true
	default:
	}
	select {
	case <-idle:
		return true
	case <-t.C:
	case <-o.done:
	case <-ctx.Done():
	}
	return false
}

// awaitCallbacks waits for up to d until no callback is running for any shard, including callbacks
// of lost ownerships. It is called after all shards have been handed over.
func (s *Set) awaitCallbacks(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for {
		local := s.withCallback()
		if local == nil {
			return nil
		}
		if !syncx.Sleep(ctx, base.FirstPause) {
			return fmt.Errorf("shard %d: callbacks are still running", local.ID)
		}
	}
}

// withCallback returns a shard for which a callback is running, or nil if there is none.
func (s *Set) withCallback() *Local {
	for _, local := range s.Locals {
		if local.callbacks.Load() > 0 {
			return local
		}
	}
	return nil
}

// HasCallbacks reports whether a callback of Own or Forward still runs for any shard.
func (s *Set) HasCallbacks() bool { return s.withCallback() != nil }
