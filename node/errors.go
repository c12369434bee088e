package node

import "github.com/oarlock/oarlock/node/internal/base"

// Errors returned by this package. An error from a write means that the write was not done, unless
// the error wraps [ErrUnknown], in which case the write may have been done or may still be done.
//
// If a call fails because its context ended, the error matches both the context's error and its
// cause. That cause may be the error of another call, as happens with errgroup, and then says nothing
// about this call.
var (
	// ErrClosed means that the node is closed or closing. The call did nothing, unless the error
	// also wraps [ErrUnknown].
	ErrClosed = base.ErrClosed
	// ErrLost means that a hold can no longer be trusted. The loss is final. Acquire the hold again
	// to get a new token.
	ErrLost = base.ErrLost
	// ErrHandedOver means that the ownership was handed over to another node gracefully.
	ErrHandedOver = base.ErrHandedOver
	// ErrUnknown means that the write may have been done or may still be done. If a later read
	// shows the write, it committed. If not, it may still commit. Retry only a write that is safe
	// to apply twice, or one that a condition protects, such as [Shard.CompareAndSwap].
	ErrUnknown = base.ErrUnknown
	// ErrNotHeld means that the hold was already released or was never held.
	ErrNotHeld = base.ErrNotHeld
	// ErrFenced means that the grant that guards the write is no longer current. The write was not
	// done.
	ErrFenced = base.ErrFenced
	// ErrHeld means that the lock is held. The holder may be this same node, because locks are not
	// reentrant.
	ErrHeld = base.ErrHeld
	// ErrAlreadyDone means that a completed run of the job is on record.
	ErrAlreadyDone = base.ErrAlreadyDone
	// ErrCompacted means that the requested revision is older than the retained history.
	ErrCompacted = base.ErrCompacted
	// ErrConflict means that the record is not at the expected revision, or that the name is in use
	// as another kind of lock. Nothing was done.
	ErrConflict = base.ErrConflict
	// ErrNotFound means that the record, job, node or candidate does not exist.
	ErrNotFound = base.ErrNotFound
	// ErrBadValue means that a record's value cannot be decoded or was rejected by
	// [Typed.Validate].
	ErrBadValue = base.ErrBadValue
	// ErrTooLarge means that a key, value, name or transaction exceeds its limit. Nothing was done.
	//
	// From [Shard.RunOnce], it can also mean that the job's result was too large. The run is then
	// recorded without its result, and the error also matches [ErrAlreadyDone].
	ErrTooLarge = base.ErrTooLarge
	// ErrInvalid means that an argument or setting is outside its allowed range. Nothing was done.
	ErrInvalid = base.ErrInvalid
	// ErrNoQuorum means that the call's context ended before the shard's owner answered. The write
	// was not done, unless the error also wraps [ErrUnknown]. If the error matches
	// [context.Canceled], the caller gave up, which says nothing about the health of the cluster.
	//
	// Any call to a shard can return this error. [ErrQuorumLost] comes only from a node that stops.
	ErrNoQuorum = base.ErrNoQuorum
	// ErrOverloaded means that this node or the shard's owner has too much in progress. The call would
	// have missed its deadline or exceeded a limit, or its context ended while it waited for room. Nothing
	// was done, unless [Shard.DeletePrefix] also wraps [ErrUnknown].
	// Try again later. The message names the cause, and docs/limits.md has the rules. The error also
	// matches [ErrNoQuorum], so any call that can fail with that error may return it. Releases and
	// renewals are never rejected.
	ErrOverloaded = base.ErrOverloaded
	// ErrNoSpace means that a disk that the shard depends on is nearly full. It is either the
	// owner's disk, or the disk of another node with a replica if some shard needs that node for
	// its quorum. With three nodes, one nearly full disk and a restart of another node are enough.
	//
	// Until the condition clears, the shard rejects all record writes except deletions. Locks,
	// sessions and jobs keep working, and so do the packages of this module, such as pool and cron.
	// The write was not done, unless the error also wraps [ErrUnknown].
	ErrNoSpace = base.ErrNoSpace
	// ErrForeignCluster means that a peer or the data directory belongs to another cluster.
	ErrForeignCluster = base.ErrForeignCluster
	// ErrDirLocked means that another process, or another node in this process, is using the data
	// directory or a copy of it.
	//
	// A node that discovers this while running fails with ErrDirLocked. A file named COPIED in its
	// directory then prevents further starts until an operator decides which copy to keep.
	ErrDirLocked = base.ErrDirLocked
	// ErrDirUnusable means that the data directory is damaged, incomplete, outdated or one of two
	// copies. A restart can help, because [Open] rebuilds a damaged node if the cluster allows that.
	// The message says what else to do. The error may also match [ErrInvalid] or [ErrDirLocked].
	ErrDirUnusable = base.ErrDirUnusable
	// ErrNoAddress means that [Config.Advertise] is empty, and the machine does not have exactly one
	// address to use instead. The error also matches [ErrInvalid], but a later start may succeed once
	// the network is up.
	ErrNoAddress = base.ErrNoAddress
	// ErrRemoved means that this node was removed from its cluster. See [Node.Remove].
	ErrRemoved = base.ErrRemoved
)
