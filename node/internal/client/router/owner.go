package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// leaderlessReadyDelay is how long a replica without a leader keeps the node from being ready.
// After that, there is no leader that the replica could be lagging behind. Without the limit, nodes that
// start in turn would wait for each other forever.
const leaderlessReadyDelay = 10 * time.Second

// CaughtUp returns nil if the local replica has caught up, or has no leader to catch up with.
func (r *Router) CaughtUp(ctx context.Context, rep *shard.Replica) error {
	half, cancel := context.WithTimeout(ctx, r.rt.Allow(r.rt.Timing().Election/2))
	defer cancel()
	if rep.Refresh(half) {
		return nil
	}
	if r.Local.Leader() != 0 || rep.Leaderless() <= leaderlessReadyDelay {
		return fmt.Errorf("the replica of shard %d has not caught up", r.Local.ID)
	}
	// Probes have short timeouts.
	short, cancel := context.WithTimeout(ctx, min(r.rt.Timing().Election/4, 500*time.Millisecond))
	defer cancel()
	// The shard has an owner, which may be unable to connect to this node.
	if id, err := r.Identify(short, 0); err == nil && slices.Contains(id.GetReplicas(), rep.ID) {
		return fmt.Errorf("the replica of shard %d receives nothing from the shard's owner", r.Local.ID)
	}
	return nil
}

// Owner asks the shard's owner for its UUID and token.
func (r *Router) Owner(ctx context.Context) (node string, t fsm.Token, err error) {
	id, err := r.Identify(ctx, 0)
	return id.GetNode(), fsm.Token(id.GetToken()), err
}

// Identify asks the shard's owner to describe itself. If the revision seen is committed, the owner
// applies it before answering.
func (r *Router) Identify(ctx context.Context, seen fsm.Revision) (*wire.Identity, error) {
	reply, _, err := r.Ask(ctx, "find owner", &wire.OwnerRequest{Seen: uint64(seen), Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}})
	return reply.GetIdentity(), err
}

// Ready waits until the local replica, if any, has caught up and the shard has an owner.
func (r *Router) Ready(ctx context.Context) error {
	longer := func(d time.Duration) time.Duration { return syncx.Backoff(d, 0, 2*r.rt.Timing().Election) }
	// Start with a short timeout. The reply to the first read is often lost, because the leader has
	// not yet connected to the new process.
	readTimeout := r.rt.Timing().Election / 4
	ownerTimeout, owned := readTimeout, false
	for r.Local.Replica() != nil {
		err := r.Local.CatchUp(ctx, readTimeout)
		if err == nil {
			break
		}
		// Any other error means that the read was dropped for lack of a leader, so the first real
		// read is still to come.
		if errors.Is(err, raft.ErrOutcomeUnknown) {
			readTimeout = longer(readTimeout)
		}
		if !owned {
			ownerTimeout = longer(ownerTimeout)
			actx, cancel := context.WithTimeout(ctx, ownerTimeout)
			_, _, err := r.Owner(actx)
			cancel()
			owned = err == nil
		}
		if syncx.Sleep(ctx, base.FirstPause) {
			continue
		}
		if owned { // The problem is with this node, not with the shard.
			return fmt.Errorf("shard %d has an owner, but the local replica has not caught up or receives nothing from it: %w", r.Local.ID, syncx.Cause(ctx))
		}
		return r.GaveUp(ctx, "wait until replicas have caught up", false)
	}
	_, _, err := r.Owner(ctx)
	return err
}

// Revision returns the shard's revision according to its owner. If the result is less than least,
// the owner has verified that least is not committed.
func (r *Router) Revision(ctx context.Context, minRevision fsm.Revision) (fsm.Revision, error) {
	id, err := r.Identify(ctx, minRevision)
	return fsm.Revision(id.GetRevision()), err
}
