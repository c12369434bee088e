package raft

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// maxSharedReads is the number of shared reads that a replica has in flight. A read stops counting
// after a tenth of an election timeout, because its answer may be lost.
const maxSharedReads = 4

// sharedReads numbers the shared reads of a replica.
type sharedReads struct {
	slots     chan struct{} // holds an element for each read in flight
	begun     atomic.Uint64
	succeeded atomic.Uint64 // the read that succeeded last
}

// ReadShared is Read for callers whose number has no bound. They share a few reads, and so leave room
// in dragonboat's queues for the confirmations of a lease. A caller may first wait for two other
// reads, each for up to timeout.
func (h *Host) ReadShared(ctx context.Context, shard uint64, timeout time.Duration) error {
	h.mu.RLock()
	s := h.replicas[shard]
	h.mu.RUnlock()
	if s == nil {
		return h.Read(ctx, shard, timeout)
	}
	// A read keeps its slot after its caller has left, because dragonboat still has the request.
	return s.reads.do(ctx, 2*timeout, h.c.Election()/10, func() error { return h.Read(context.WithoutCancel(ctx), shard, timeout) })
}

// do waits up to patience for a slot, which it keeps for up to hold. It calls read, unless a read that
// began after the call of do has succeeded. An earlier read may have missed a commit.
//
// An unanswered read is repeated at growing intervals, and the first result counts. In a large group, a
// burst can overflow the leader's queue, and dragonboat then loses the reads of followers.
func (r *sharedReads) do(ctx context.Context, patience, hold time.Duration, read func() error) error {
	earlier := r.begun.Load()
	done := make(chan error, 1)
	slots, giveUp, interval := r.slots, time.After(patience), hold
	var repeat <-chan time.Time
	for {
		select {
		case slots <- struct{}{}:
			if r.succeeded.Load() > earlier {
				<-r.slots
				return nil
			}
			go r.run(hold, read, done) // Stops when the read ends, at the latest with the replica.
			slots = nil
			giveUp = nil // The read has its own timeout.
			repeat = time.After(interval)
			interval *= 2
		case <-repeat:
			slots = r.slots
		case err := <-done:
			return err
		case <-giveUp:
			return ErrOutcomeUnknown
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// run calls read in the caller's slot, and frees that slot after hold at the latest.
func (r *sharedReads) run(hold time.Duration, read func() error, done chan<- error) {
	release := syncx.ReleaseBy(hold, func() { <-r.slots })
	number := r.begun.Add(1)
	err := read()
	if err == nil {
		r.succeeded.Store(number)
	}
	release()
	select {
	case done <- err:
	default: // Another read of the caller has ended first.
	}
}
