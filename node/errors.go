package node

import (
	"context"
	"errors"
	"fmt"
)

// Errors returned by this package. An error from a write means that the write was not done, unless
// the error wraps [ErrUnknown], in which case the write may have been done or may still be done.
//
// If a call fails because its context ended, the error also wraps the context's cause. That cause
// may be the error of another call, as happens with errgroup, and then says nothing about this
// call.
var (
	// ErrClosed means that the node is closed or closing. The call did nothing, unless the error
	// also wraps [ErrUnknown].
	ErrClosed = errors.New("node is closed")
	// ErrLost means that a hold can no longer be trusted. The loss is final. Acquire the hold again
	// to get a new token.
	ErrLost = errors.New("hold is lost")
	// ErrHandedOver means that the ownership was handed over to another node gracefully.
	ErrHandedOver = errors.New("ownership is handed over")
	// ErrUnknown means that the write may have been done or may still be done. If a later read
	// shows the write, it committed. If not, it may still commit. Retry only a write that is safe
	// to apply twice, or one that a condition protects, such as [Shard.CompareAndSwap].
	ErrUnknown = errors.New("outcome is unknown")
	// ErrNotHeld means that the hold was already released or was never held.
	ErrNotHeld = errors.New("not held")
	// ErrFenced means that the grant that guards the write is no longer current. The write was not
	// done.
	ErrFenced = errors.New("fenced off by a newer token")
	// ErrHeld means that the lock is held. The holder may be this same node, because locks are not
	// reentrant.
	ErrHeld = errors.New("held by another")
	// ErrAlreadyDone means that a completed run of the job is on record.
	ErrAlreadyDone = errors.New("already done")
	// ErrCompacted means that the requested revision is older than the retained history.
	ErrCompacted = errors.New("history is compacted")
	// ErrConflict means that the record is not at the expected revision, or that the name is in use
	// as another kind of lock. Nothing was done.
	ErrConflict = errors.New("conflict")
	// ErrNotFound means that the record, job, node or candidate does not exist.
	ErrNotFound = errors.New("not found")
	// ErrBadValue means that a record's value cannot be decoded or was rejected by
	// [Typed.Validate].
	ErrBadValue = errors.New("bad value")
	// ErrTooLarge means that a key, value, name or transaction exceeds its limit. Nothing was done.
	//
	// From [Shard.RunOnce], it can also mean that the job's result was too large. The run is then
	// recorded without its result, and the error also matches [ErrAlreadyDone].
	ErrTooLarge = errors.New("too large")
	// ErrInvalid means that an argument or setting is outside its allowed range. Nothing was done.
	ErrInvalid = errors.New("invalid")
	// ErrNoQuorum means that the call's context ended before the shard's owner answered. The write
	// was not done, unless the error also wraps [ErrUnknown]. If the error matches
	// [context.Canceled], the caller gave up, which says nothing about the health of the cluster.
	ErrNoQuorum = errors.New("no owner with a majority was reached")
	// ErrNoSpace means that a disk that the shard depends on is nearly full. It is either the
	// owner's disk, or the disk of another node with a replica if some shard needs that node for
	// its quorum. With three nodes, one nearly full disk and a restart of another node are enough.
	//
	// Until the condition clears, the shard rejects all record writes except deletions. Locks,
	// sessions and jobs keep working. The write was not done, unless the error also wraps
	// [ErrUnknown].
	ErrNoSpace = errors.New("no space left for records")
	// ErrForeignCluster means that a peer or the data directory belongs to another cluster.
	ErrForeignCluster = errors.New("foreign cluster")
	// ErrDirLocked means that another process, or another node in this process, is using the data
	// directory or a copy of it.
	//
	// A node that discovers this while running fails with ErrDirLocked. A file named COPIED in its
	// directory then prevents further starts until an operator decides which copy to keep.
	ErrDirLocked = errors.New("directory is in use")
	// ErrRemoved means that this node was removed from its cluster. See [Node.Remove].
	ErrRemoved = errors.New("node was removed from its cluster")
)

// gaveUp returns the error for a call whose context ended: ErrUnknown if an attempt may have been
// proposed, and ErrNoQuorum otherwise.
func gaveUp(ctx context.Context, what string, maybe bool) error {
	kind := ErrNoQuorum
	if maybe {
		kind = ErrUnknown
	}
	return fmt.Errorf("%s: %w: %w", what, kind, context.Cause(ctx))
}

// gaveUp returns the error for a call to this shard whose context ended. The error names the shard.
func (g *group) gaveUp(ctx context.Context, what string, maybe bool) error {
	return gaveUp(ctx, fmt.Sprintf("%s: shard %d", what, g.id), maybe)
}

// isAnswer reports whether err matches target because the shard replied so. An error can also match
// because it wraps the cause of a context that ended with another call's error.
func isAnswer(err, target error) bool {
	return errors.Is(err, target) && !errors.Is(err, ErrNoQuorum) && !errors.Is(err, ErrUnknown)
}
